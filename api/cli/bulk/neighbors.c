// SPDX-License-Identifier: Apache-2.0
// A commit in flight may or may not have been counted, so a sample gives only a range for the
// requests of others. They are active once a range lies entirely above an earlier one.
#include "api/cli/bulk/throttle.h"
#include "api/cli/session/call.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

enum {
    TIMEOUT_MS = 1000,
    PERIOD_MS_MIN = 200,
    PERIOD_MS_PER_NODE = 20,
    YIELD_MS = 10000,
};

// Asks first, because a denied call would go to the audit log.
static bool is_operator(const struct session *session) {
    const Lightcone__V1__WhoAmIResponse *user =
        CALL(session, WhoAmI, NULL, NULL, .timeout_ms = TIMEOUT_MS);
    if (user == NULL) { return false; }
    bool found = user->role >= LIGHTCONE__V1__ROLE__ROLE_OPERATOR;
    for (size_t i = 0; i < user->n_grants; i++) {
        found |= user->grants[i]->role >= LIGHTCONE__V1__ROLE__ROLE_OPERATOR;
    }
    return found;
}

static uint64_t sum(const uint64_t *buckets, size_t count) {
    uint64_t total = 0;
    for (size_t i = 0; i < count; i++) {
        total += buckets[i];
    }
    return total;
}

static bool may_serve(const Lightcone__V1__Node *node) {
    return node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED &&
           node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_SUSPECT &&
           node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DEAD;
}

void neighbors_count(struct lc_client *client, struct neighbors_sample *sample) {
    ARENA_SCOPE;
    ASSERT(sample->served == 0 && sample->node_count == 0);
    const struct session session = {.client = client};
    if (!is_operator(&session)) { return; }
    const Lightcone__V1__NodeListResponse *list =
        CALL(&session, NodeList, NULL, NULL, .timeout_ms = TIMEOUT_MS);
    if (list == NULL) { return; }
    struct call_reply *replies = arena_alloc(list->n_nodes, sizeof(*replies));
    uint32_t count = 0;
    for (size_t i = 0; i < list->n_nodes; i++) {
        if (may_serve(list->nodes[i])) { replies[count++].node = list->nodes[i]->id; }
    }
    call_each(&session, CALL_OF(NodeShow, NULL, .timeout_ms = TIMEOUT_MS), replies, count);
    for (uint32_t i = 0; i < count; i++) {
        const Lightcone__V1__NodeShowResponse *node = replies[i].response;
        if (node == NULL || node->traffic == NULL) { return; }
        sample->served += sum(node->traffic->read_buckets, node->traffic->n_read_buckets) +
                          sum(node->traffic->commit_buckets, node->traffic->n_commit_buckets) +
                          node->traffic->other_calls;
    }
    sample->node_count = count;
}

struct neighbors_verdict neighbors_judge(struct neighbors *self, struct neighbors_sample sample) {
    ASSERT(sample.own_ended <= sample.own_sent);
    const struct neighbors_verdict yield = {.valid_ms = YIELD_MS};
    if (sample.node_count == 0) { return yield; }
    const int64_t high = (int64_t)sample.served - (int64_t)sample.own_ended;
    const int64_t low = (int64_t)sample.served - (int64_t)sample.own_sent;
    const bool is_first = !self->has_bound;
    const bool are_active = !is_first && low > self->others_max;
    // Keeping the lowest bound lets the requests of a slow client add up.
    if (is_first || are_active || high < self->others_max) {
        *self = (struct neighbors){.has_bound = true, .others_max = high};
    }
    if (are_active) { return yield; }
    return (struct neighbors_verdict){
        .is_alone = !is_first,
        .valid_ms =
            (uint32_t)max_u64(PERIOD_MS_MIN, (uint64_t)sample.node_count * PERIOD_MS_PER_NODE)};
}
