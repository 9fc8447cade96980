// SPDX-License-Identifier: Apache-2.0
// A healthy client does none of this: gRPC resolves a name, and one connection is enough.
#include "api/client/failover.h"
#include "api/client/link.h"

enum { CONNECTS_PER_TICK = 3 };
static const uint64_t CHECK_INTERVAL_NS = UINT64_C(1000000000);
static const uint64_t LOOKUP_INTERVAL_NS = UINT64_C(2000000000);
static const uint64_t AVOID_STALLED_NS = UINT64_C(300000000000);

static bool may_stand_in(const struct lc_node *other, const struct lc_node *node) {
    return other != node && (!node->client->via_gateway || other->named || !node->named);
}

bool lc__standby_replaces(const struct lc_node *node) {
    if (lc__link_health(node->link) != LC_NOT_SERVING) { return false; }
    const struct lc_client *client = node->client;
    const uint64_t now_ns = lc__now_ns();
    for (uint32_t i = 0; i < client->node_count; i++) {
        const struct lc_node *other = client->nodes[i];
        if (may_stand_in(other, node) && lc__link_health(other->link) == LC_SERVING &&
            !other->unconfirmed && other->usable_at_ns <= now_ns && !other->liveness.frozen) {
            return true;
        }
    }
    return false;
}

// The partition that has isolated the node may also keep the client from the others.
void lc__standby_checked(struct lc_node *node, bool serving) {
    const bool has_stopped = !serving && lc__link_health(node->link) == LC_SERVING;
    lc__link_checked(node->link, serving);
    for (uint32_t i = 0; has_stopped && i < node->client->node_count; i++) {
        struct lc_node *other = node->client->nodes[i];
        if (lc__link_health(other->link) != LC_SERVING) { continue; }
        other->unconfirmed = true;
        lc__health_ask(other, lc__now_ns());
    }
}

struct lc_node *lc__standby_next(struct lc_node *node, uint64_t now_ns) {
    struct lc_client *client = node->client;
    node->doubted = true;
    struct lc_node *best = node;
    uint32_t best_rank = UINT32_MAX;
    const uint32_t first = client->standby_rotor++;
    for (uint32_t i = 0; i < client->node_count; i++) {
        struct lc_node *other = client->nodes[(first + i) % client->node_count];
        const bool is_same = node->id != 0 && lc__link_node(other->link) == node->id;
        const uint32_t rank = 2U * other->distance + (lc__link_health(other->link) != LC_SERVING);
        if (rank < best_rank && may_stand_in(other, node) && !is_same &&
            lc__node_is_usable(other, now_ns)) {
            best = other;
            best_rank = rank;
        }
    }
    return best;
}

// Returns the keyspace's slot, or else a new one, or else the oldest.
static uint32_t stall_slot(struct lc_node *node, uint32_t keyspace) {
    uint32_t oldest = 0;
    for (uint32_t i = 0; i < node->stall_count; i++) {
        if (node->stalled[i] == keyspace) { return i; }
        if (node->stalled_until_ns[i] < node->stalled_until_ns[oldest]) { oldest = i; }
    }
    return node->stall_count < LC_STALLS_MAX ? node->stall_count++ : oldest;
}

void lc__standby_timed_out(struct lc_node *node, uint32_t keyspace) {
    if (keyspace == 0) { return; }
    (void)pthread_mutex_lock(&node->client->mu);
    const uint32_t slot = stall_slot(node, keyspace);
    node->stalled[slot] = keyspace;
    node->stalled_until_ns[slot] = lc__now_ns() + AVOID_STALLED_NS;
    (void)pthread_mutex_unlock(&node->client->mu);
}

// Nodes that have stalled rank last, oldest first, so every node gets its turn.
static uint64_t stall_rank(const struct lc_node *node, uint32_t keyspace, uint64_t now_ns) {
    for (uint32_t i = 0; i < node->stall_count; i++) {
        const uint64_t until_ns = node->stalled_until_ns[i];
        if (node->stalled[i] == keyspace && until_ns > now_ns) { return until_ns; }
    }
    return node->distance;
}

struct lc_node *lc__standby_for(struct lc_node *node, uint32_t keyspace) {
    const uint64_t now_ns = lc__now_ns();
    if (stall_rank(node, keyspace, now_ns) <= now_ns) { return node; }
    struct lc_node *best = node;
    for (uint32_t i = 0; i < node->client->node_count; i++) {
        struct lc_node *other = node->client->nodes[i];
        if (stall_rank(other, keyspace, now_ns) < stall_rank(best, keyspace, now_ns) &&
            may_stand_in(other, node) && lc__node_is_usable(other, now_ns)) {
            best = other;
        }
    }
    return best;
}

void lc__standby_resolve(struct lc_node *node, uint64_t now_ns) {
    if (node->lookup == NULL) {
        if (now_ns < node->lookup_at_ns || !lc__is_name(node->address) || !node->named) { return; }
        node->lookup = lc__lookup_start(node->address);
    }
    const struct lc_addresses *found = lc__lookup_result(node->lookup);
    if (found == NULL) { return; }
    for (uint32_t i = 0; i < found->count; i++) {
        struct lc_node *added = lc__node(node->client, found->items[i], 0);
        if (added != NULL && !added->named) { added->named = added->resolved = true; }
    }
    lc__lookup_release(node->lookup);
    node->lookup = NULL;
    node->lookup_at_ns = now_ns + LOOKUP_INTERVAL_NS;
}

// Connects to a few nodes at a time. Their greetings report whether they serve.
static void find_standby(const struct lc_node *node) {
    struct lc_client *client = node->client;
    uint32_t tried = 0;
    for (uint32_t i = 0; i < client->node_count && tried < CONNECTS_PER_TICK; i++) {
        struct lc_node *other = client->nodes[client->standby_rotor++ % client->node_count];
        if (!may_stand_in(other, node) || lc__link_health(other->link) != LC_SILENT) { continue; }
        (void)lc__link_state(other->link, true);
        tried++;
    }
}

void lc__standby_tick(struct lc_node *node, uint64_t now_ns) {
    const enum lc_health health = lc__link_health(node->link);
    const bool not_serving = health == LC_NOT_SERVING;
    const bool in_doubt = node->doubted || (node->unconfirmed && health == LC_SERVING);
    if (not_serving || node->liveness.frozen || node->failures > 0 || node->lookup != NULL) {
        lc__standby_resolve(node, now_ns);
    }
    if (not_serving && !lc__standby_replaces(node)) { find_standby(node); }
    if ((not_serving || in_doubt) && now_ns >= node->check_at_ns) {
        node->doubted = false;
        node->check_at_ns = now_ns + CHECK_INTERVAL_NS;
        lc__health_ask(node, now_ns);
    }
}
