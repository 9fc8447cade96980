// SPDX-License-Identifier: Apache-2.0
// The shard of a call and the node that is asked next, by the map, by what this node's replica
// knows, and by who answers at all.
//
// Without the last, a call whose time is shorter than an attempt asks a node that hears nothing
// until it ends, and so does the next.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "txn/command/command_reach.h"
#include "txn/router/router_internal.h"

// Nodes are equally near when they are this close together: reads spread over them.
#define NEAR_NS UINT64_C(10000000)

uint64_t router_distance_ns(const struct router *self, struct node_id node) {
    if (self->config.distance == NULL || node_id_equal(node, self->config.self)) { return 0; }
    return self->config.distance(self->config.ctx, node);
}

static uint64_t farthest_of(const struct router *self, const struct node_id *nodes,
                            uint32_t count) {
    uint64_t farthest_ns = 0;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t ns = router_distance_ns(self, nodes[i]);
        if (ns > farthest_ns) { farthest_ns = ns; }
    }
    return farthest_ns;
}

uint64_t router__farthest_ns(const struct router *self, struct shard_id shard) {
    struct node_id nodes[SHARD_MEMBERS_MAX];
    uint32_t count = 0;
    const struct shard_descriptor *known = shard_map_by_id(self->config.map, shard);
    if (shard_id_equal(shard, SHARD_CATALOG)) {
        count = self->config.catalog_nodes(self->config.ctx, nodes);
    } else if (known != NULL) {
        for (; count < known->replica_count; count++) {
            nodes[count] = known->replicas[count].node;
        }
    }
    return farthest_of(self, nodes, count);
}

// The leader by this node's own replica or by the map, whichever knows the later term.
static struct node_id freshest_hint(const struct router *self, struct shard_id shard,
                                    const struct replica *replica) {
    struct node_id hint = {0};
    uint64_t term = 0;
    const struct shard_descriptor *known = shard_map_by_id(self->config.map, shard);
    if (known != NULL) {
        hint = known->leader;
        term = known->term;
    }
    if (shard_id_equal(shard, SHARD_CATALOG) && self->catalog_term >= term) {
        hint = self->catalog_leader;
        term = self->catalog_term;
    }
    if (replica != NULL) {
        uint64_t own_term = 0;
        const struct node_id own = replica_leader(replica, &own_term);
        if (own.v != 0 && own_term >= term) { hint = own; }
    }
    return hint;
}

static bool is_silent(const struct router *self, struct node_id node, uint64_t now_ns,
                      uint64_t farthest_ns) {
    return router_silences_is_silent(&self->silences, node, now_ns,
                                     self->config.attempt_ns + 2 * farthest_ns);
}

// Sorts the nodes that answer to the front, in their order, and returns their number.
static uint32_t put_silent_last(const struct router *self, struct node_id *nodes, uint32_t count,
                                uint64_t now_ns) {
    uint32_t kept = 0;
    const uint64_t farthest_ns = farthest_of(self, nodes, count);
    for (uint32_t i = 0; i < count; i++) {
        if (is_silent(self, nodes[i], now_ns, farthest_ns)) { continue; }
        const struct node_id node = nodes[i];
        nodes[i] = nodes[kept];
        nodes[kept++] = node;
    }
    return kept;
}

static bool has_other_than(struct node_id self, const struct node_id *nodes, uint32_t count) {
    return count > 1 || (count == 1 && !node_id_equal(nodes[0], self));
}

// Of nodes that all are silent, one is asked as if they were not.
static void pass_by_silent(const struct router *self, struct router_candidates *candidates,
                           struct node_id *nodes) {
    const uint64_t now = router__now(self);
    const uint64_t farthest_ns = farthest_of(self, nodes, candidates->count);
    const uint32_t kept = put_silent_last(self, nodes, candidates->count, now);
    if (kept == candidates->count || !has_other_than(self->config.self, nodes, kept)) { return; }
    MARK("router.passes_by_the_silent");
    candidates->count = kept;
    if (is_silent(self, candidates->hint, now, farthest_ns)) {
        candidates->hint = (struct node_id){0};
    }
}

static struct node_id choose_target(struct router_slot *slot, struct node_id *nodes,
                                    uint32_t count) {
    struct router *self = slot->router;
    const struct replica *replica = replica_table_find(self->config.table, slot->shard);
    struct router_candidates candidates = {
        .self = self->config.self,
        .self_leads = replica != NULL && replica_is_leader(replica),
        .hint = freshest_hint(self, slot->shard, replica),
        .avoid = slot->avoid,
        .nodes = nodes,
        .count = count,
        .rotor = self->rotor++,
    };
    if (!candidates.self_leads) { pass_by_silent(self, &candidates, nodes); }
    return router_route_target(&candidates);
}

static void route_catalog(struct router_slot *slot) {
    const struct router *self = slot->router;
    struct node_id nodes[SHARD_REPLICAS_MAX];
    const uint32_t count = self->config.catalog_nodes(self->config.ctx, nodes);
    ASSERT(count <= SHARD_REPLICAS_MAX);
    slot->shard = SHARD_CATALOG;
    slot->epoch = 0;  // the catalogue has no range that could be out of date
    slot->target = choose_target(slot, nodes, count);
}

// Nodes measure round trips only if they share a shard, which those of a read region rarely do.
static bool is_local_reader(const struct router *self, const struct shard_descriptor *shard,
                            struct node_id node) {
    return self->config.is_local_reader != NULL &&
           self->config.is_local_reader(self->config.ctx, shard, node);
}

// A read that any replica may serve. One that is silent is not better than the leader.
static void route_anywhere(struct router_slot *slot, const struct shard_descriptor *descriptor) {
    struct router *self = slot->router;
    const struct replica *replica = replica_table_find(self->config.table, slot->shard);
    struct node_id nodes[SHARD_MEMBERS_MAX];
    uint64_t distances[SHARD_MEMBERS_MAX] = {0};
    for (uint32_t i = 0; i < descriptor->replica_count; i++) {
        nodes[i] = descriptor->replicas[i].node;
    }
    const uint32_t count =
        put_silent_last(self, nodes, descriptor->replica_count, router__now(self));
    const uint64_t farthest_ns = farthest_of(self, nodes, count);
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t ns = router_distance_ns(self, nodes[i]);
        distances[i] = 1 + (ns == 0 ? farthest_ns : ns) / NEAR_NS;  // not measured: rather not
        if (replica == NULL && is_local_reader(self, descriptor, nodes[i])) { distances[i] = 0; }
    }
    const struct router_nearest nearest = {
        .self = self->config.self,
        .self_has = replica != NULL,
        .leader = freshest_hint(self, slot->shard, replica),
        .nodes = nodes,
        .distances = distances,
        .count = count,
        .rotor = self->rotor++,
    };
    slot->target = router_route_nearest(&nearest);
}

bool router__routing_key(const struct router_call *call, uint8_t out[SHARD_KEY_SIZE_MAX],
                         struct slice *out_key) {
    *out_key = call->key;
    if (command_traits(call->kind).subject != COMMAND_OF_RANGE) { return true; }
    struct command_scan scan;
    if (command_scan_decode(call->payload, &scan) != STATUS_OK) { return false; }
    *out_key = command_scan_key(&scan, out);
    return true;
}

// True when the descriptor holds all that the call touches, as far as the gateway can tell.
static bool holds_all(const struct router_call *call, const struct shard_descriptor *descriptor) {
    if (command_traits(call->kind).reach != COMMAND_KEY_SHARDS) { return true; }
    if (call->kind == COMMAND_COMMIT && !command_id_key_fits(call->payload, descriptor)) {
        return false;
    }
    if (call->key_high.size == 0 || shard_descriptor_contains(descriptor, call->key_high)) {
        return true;
    }
    // The largest key may be the excluded end of a range.
    return call->kind == COMMAND_COMMIT && command_commit_fits(call->payload, descriptor);
}

// A move can finish while the catalog is unreachable, so its targets may lead already.
static uint32_t list_possible_leaders(const struct shard_descriptor *shard,
                                      struct node_id out[SHARD_MEMBERS_MAX]) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (shard->replicas[i].role == SHARD_VOTER) { out[count++] = shard->replicas[i].node; }
    }
    for (uint32_t i = 0; i < shard->target_count; i++) {
        const struct shard_target *target = &shard->targets[i];
        const struct shard_replica *known = shard_descriptor_replica(shard, target->node);
        if (target->role == SHARD_VOTER && (known == NULL || known->role != SHARD_VOTER)) {
            ASSERT(count < SHARD_MEMBERS_MAX);
            out[count++] = target->node;
        }
    }
    return count;
}

bool router__route(struct router_slot *slot) {
    struct router *self = slot->router;
    slot->target = (struct node_id){0};
    if (slot->call->kind == COMMAND_CATALOG) {
        route_catalog(slot);
        return true;
    }
    uint8_t scan_key[SHARD_KEY_SIZE_MAX];
    struct slice key;
    if (!router__routing_key(slot->call, scan_key, &key)) {
        router__finish_text(slot, STATUS_INVALID_ARGUMENT, "cannot decode the scan");
        return false;
    }
    const struct shard_descriptor *descriptor = shard_map_find(self->config.map, key);
    slot->shard = (struct shard_id){0};
    if (descriptor == NULL) { return true; }
    slot->shard = descriptor->id;
    slot->epoch = descriptor->epoch;
    if (slot->call->epoch != 0 && slot->call->epoch != descriptor->epoch) {
        MARK("router.epoch_ended");
        router__finish_text(slot, STATUS_STALE_SHARD_MAP, "the shard has been split or merged");
        return false;
    }
    if (!holds_all(slot->call, descriptor)) {
        router__give_back(slot);
        return false;
    }
    if (slot->anywhere) {
        route_anywhere(slot, descriptor);
        return true;
    }
    struct node_id nodes[SHARD_MEMBERS_MAX];
    const uint32_t count = list_possible_leaders(descriptor, nodes);
    slot->target = choose_target(slot, nodes, count);
    return true;
}
