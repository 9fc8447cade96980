// SPDX-License-Identifier: Apache-2.0
// Leaders are no intent, since nothing durable changes. Each node hands over what it leads itself,
// by the counts that the beats tell, so this goes on while the catalogue has no majority.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mutant.h"

#define STEADY_NS (10 * OPERATIONS_SECOND)
#define NOTICE_NS (2 * OPERATIONS_SECOND)
enum {
    BY_REGION_MAX = 200,  // leaders a second
    MORE_PERCENT = 120,
    PERCENT = 100,
    FEWER_MIN = 2,
    EVEN_WITHIN_S = 300,
};

void operations_bear_sickness(struct operations *self, bool bears) {
    self->bears_sickness = bears;
}

// A full node refuses commits, so even a slow node is a better leader.
static bool relieves_full_disk(const struct operations *self, const struct catalog_node *node) {
    const struct operations_health *health = operations_health_of(self, node->id);
    return operations_is_full(&operations__node(self, self->self)->health) && health != NULL &&
           !operations_is_full(health) && health->sickness != OPERATIONS_SICK_CLOCK &&
           !operations__is_drained(self, node) && !MUTANT(FULL_DISK_LEADS);
}

// Where all nodes are sick, all lead as if none were.
bool operations_is_shy(const struct operations *self) {
    const struct catalog_node *own = catalog_node(self->catalog, self->self);
    if (own == NULL) { return false; }
    if (catalog_node_departs(own)) { return true; }
    if (operations__is_drained(self, own)) { return !MUTANT(DRAIN_LEADS); }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        if (relieves_full_disk(self, catalog_node_at(self->catalog, i))) { return true; }
    }
    if (self->bears_sickness ||
        operations__node(self, self->self)->health.sickness == OPERATIONS_WELL) {
        return false;
    }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        if (operations__may_lead(self, catalog_node_at(self->catalog, i))) { return true; }
    }
    return false;
}

static uint32_t rank_of(const struct catalog_keyspace *keyspace, const struct catalog_node *node) {
    if (keyspace == NULL) { return 0; }
    return catalog_region_place(keyspace->policy.leaders, slice_from_string(node->region));
}

struct successor {
    struct node_id node;  // 0 = there is none
    uint32_t rank;
    uint32_t leads;
    uint32_t bit;  // of its place among the members
};

// Returns the best voter that has been fit to lead for `steady_ns`, but for those in `refused`.
static struct successor successor_of(const struct operations *self,
                                     const struct shard_descriptor *shard, int64_t steady_ns,
                                     uint32_t refused) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    struct successor best = {.rank = 0};
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct node_id id = shard->replicas[i].node;
        const struct catalog_node *node = catalog_node(self->catalog, id);
        const struct operations_node *known = operations__node(self, id);
        if (shard->replicas[i].role != SHARD_VOTER || node_id_equal(id, self->self) ||
            (refused >> i & 1) != 0 || node == NULL || !operations__may_lead(self, node) ||
            self->now_ns - known->unfit_ns < steady_ns) {
            continue;
        }
        const struct successor next = {id, rank_of(keyspace, node), known->health.leads, 1U << i};
        if (best.node.v == 0 || next.rank < best.rank ||
            (next.rank == best.rank && next.leads < best.leads)) {
            best = next;
        }
    }
    return best;
}

// Counts the leadership at both nodes until their next beats.
static bool hand_over(struct operations *self, const struct operations_replicas *replicas,
                      struct shard_id shard, struct node_id to) {
    if (!replicas->hand_over(replicas->ctx, shard, to)) { return false; }
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct operations_health *health = &self->nodes[i].health;
        health->leads += node_id_equal(self->nodes[i].id, to);
        health->leads -= node_id_equal(self->nodes[i].id, self->self) && health->leads > 0;
    }
    return true;
}

static void give_away(struct operations *self, const struct operations_replicas *replicas,
                      const struct shard_descriptor *shard) {
    uint32_t refused = 0;
    for (;;) {
        const struct successor next = successor_of(self, shard, 0, refused);
        if (next.node.v == 0) { break; }
        if (hand_over(self, replicas, shard->id, next.node)) { return; }
        refused |= next.bit;
    }
    if (shard_id_equal(shard->id, SHARD_CATALOG)) { return; }  // it may use the disk's reserve
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct catalog_node *node = catalog_node(self->catalog, shard->replicas[i].node);
        if (shard->replicas[i].role == SHARD_VOTER && node != NULL &&
            relieves_full_disk(self, node) && hand_over(self, replicas, shard->id, node->id)) {
            return;
        }
    }
}

// A leadership rests when it came from a node that has been fit ever since: an operator or the
// balance has put it here. One that a failure, a drain, a restart or a move has brought may go.
static bool rests(const struct operations *self, const struct shard_descriptor *shard,
                  const struct operations_shard *known) {
    const int64_t rest_ns = operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
    return shard_descriptor_has_node(shard, known->previous) &&
           self->now_ns - known->led_ns < rest_ns &&
           operations__node(self, known->previous)->unfit_ns < known->led_ns - NOTICE_NS;
}

struct quota {
    uint32_t by_region;  // handed over in this second
    uint32_t by_number;
};

static void even_out(struct operations *self, const struct operations_replicas *replicas,
                     const struct shard_descriptor *shard, struct quota *quota) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    const struct catalog_node *own = catalog_node(self->catalog, self->self);
    if (keyspace == NULL || own == NULL || shard->target_count > 0) { return; }
    const struct operations_shard *known = operations__shard(self, shard->id);
    const int64_t settle_ns = operations__setting_ns(self, CATALOG_KEY_PLACEMENT_SETTLE_MS);
    const bool resting = rests(self, shard, known);
    const uint32_t rank = rank_of(keyspace, own);
    // Only an operator hands a leader to a worse region; a later policy overrules that.
    const struct catalog_node *previous = catalog_node(self->catalog, known->previous);
    if (resting && previous != NULL && rank_of(keyspace, previous) < rank &&
        keyspace->policy.version <= known->led_version) {
        return;
    }
    const struct successor next =
        successor_of(self, shard, settle_ns < STEADY_NS ? settle_ns : STEADY_NS, 0);
    const uint32_t leads = operations__node(self, self->self)->health.leads;
    if (next.node.v == 0 || (next.rank > rank && !MUTANT(TWO_MINDS))) { return; }
    if (next.rank < rank) {
        if (quota->by_region == BY_REGION_MAX) { return; }
        quota->by_region += hand_over(self, replicas, shard->id, next.node);
        return;
    }
    if (resting || self->now_ns - self->awake_ns < settle_ns || leads < next.leads + FEWER_MIN ||
        (uint64_t)leads * PERCENT < (uint64_t)next.leads * MORE_PERCENT ||
        quota->by_number > (leads - next.leads) / 2 / EVEN_WITHIN_S) {
        return;
    }
    quota->by_number += hand_over(self, replicas, shard->id, next.node);
}

void operations_lead(struct operations *self, const struct operations_replicas *replicas) {
    const bool shy = operations_is_shy(self);
    if (!shy && (catalog_setting(self->catalog, CATALOG_KEY_LEADERS) == 0 ||
                 self->now_ns - self->handed_ns < OPERATIONS_SECOND)) {
        return;
    }
    struct quota quota = {0};
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (!self->shards[i].led_here) { continue; }
        const struct shard_descriptor *shard = catalog_shard(self->catalog, self->shards[i].id);
        if (shard != NULL && shy) { give_away(self, replicas, shard); }
        if (shard != NULL && !shy) { even_out(self, replicas, shard, &quota); }
    }
    if (quota.by_region + quota.by_number > 0) { self->handed_ns = self->now_ns; }
}
