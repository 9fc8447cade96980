// SPDX-License-Identifier: Apache-2.0
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_recover.h"
#include "txn/apply/apply_remnant.h"

enum { RELEASE_CHECK_NS = 2000000000 };

static bool is_placed_on(const struct shard_descriptor *at, struct node_id node) {
    return shard_descriptor_has_node(at, node) || shard_descriptor_target(at, node) != NULL;
}

// Returns whether the shard could use a replica here. Any reachable member may be its leader.
static bool needs_this_node(const struct node_hearing *hearing, const struct shard_descriptor *at) {
    struct shard_recovery order;
    if (shard_recovery_is_pending(at, &order)) {
        return node_id_equal(order.survivor, hearing->self);
    }
    if (!is_placed_on(at, hearing->self)) { return false; }
    for (uint32_t i = 0; i < hearing->count; i++) {
        if (is_placed_on(at, hearing->others[i])) { return true; }
    }
    return node_hearing_has_majority(hearing, at);
}

// Merged shards stay as long as their left neighbor does, so it blocks their keys too.
static struct slice end_of_merged_neighbors(const struct node_core *core, struct slice end) {
    const struct node_host *host = node_host(core);
    for (uint32_t i = 0; i < replica_table_count(host->table);) {
        const struct shard_descriptor *it = replica_descriptor(replica_table_at(host->table, i++));
        if (shard_descriptor_contains(it, end) && catalog_shard(host->catalog, it->id) == NULL) {
            end = bytes_slice(it->end);
            i = 0;
        }
    }
    return end;
}

// Returns NULL unless the shard has a complete replica with rows here.
static struct replica *copy_of(const struct node_core *core, struct shard_id shard) {
    struct replica *replica = replica_table_find(node_host(core)->table, shard);
    return replica != NULL && replica_has_copy(replica) && !shard_id_equal(shard, SHARD_CATALOG) &&
                   !MUTANT(RETIRES_UNCONFIRMED)
               ? replica
               : NULL;
}

bool node_last_copy_must_stay(const struct node_core *core, struct shard_id shard) {
    const struct node_host *host = node_host(core);
    const struct replica *replica = copy_of(core, shard);
    if (replica == NULL || MUTANT(LAST_COPY_REMOVED)) { return false; }
    const struct shard_range held = shard_range_of(replica_descriptor(replica));
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    // In its own epoch it blocks no other shard, and a message to its successor replaces it.
    const struct shard_descriptor *at = catalog_shard(host->catalog, shard);
    if (at != NULL && at->epoch == held.epoch) { return !node_hearing_has_majority(&hearing, at); }
    const struct slice end = end_of_merged_neighbors(core, held.end);
    bool is_lost = false;
    for (const struct shard_descriptor *it = catalog_shard_holding(host->catalog, held.start);
         it != NULL && slice_compare(bytes_slice(it->start), end) < 0;
         it = catalog_right_neighbor(host->catalog, it)) {
        if (needs_this_node(&hearing, it)) { return false; }
        is_lost |= slice_compare(bytes_slice(it->start), held.end) < 0 &&
                   !node_hearing_has_majority(&hearing, it);
    }
    return is_lost;
}

// What the catalog shows for the keys of a shard's outdated replica.
struct successors {
    bool is_unknown;  // it has no later shard for some of them
    bool is_lost;     // a later shard has no quorum
    bool is_blocked;  // another shard could use a replica here
};

static struct successors successors_of(const struct node_core *core, struct shard_id shard,
                                       struct shard_range held) {
    const struct node_host *host = node_host(core);
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    struct successors out = {0};
    for (const struct shard_descriptor *it = catalog_shard_holding(host->catalog, held.start);
         it != NULL && slice_compare(bytes_slice(it->start), held.end) < 0;
         it = catalog_right_neighbor(host->catalog, it)) {
        out.is_unknown |= it->epoch <= held.epoch;
        out.is_lost |=
            it->epoch > held.epoch && (!node_hearing_has_majority(&hearing, it) ||
                                       shard_recovery_is_pending(it, &(struct shard_recovery){0}));
        out.is_blocked |= !shard_id_equal(it->id, shard) && needs_this_node(&hearing, it);
    }
    return out;
}

// Only a snapshot would correct the range of such a replica, and a lost shard sends none.
static void release_if_blocking(void *ctx, struct replica *replica) {
    struct node_core *core = ctx;
    const struct node_host *host = node_host(core);
    if (replica_has_copy(replica)) { return; }
    const struct shard_descriptor *at = catalog_shard(host->catalog, replica_shard(replica));
    if (at == NULL || at->epoch == 1) { return; }
    const struct shard_range held = apply_range(host->apply, at->id);
    if (held.epoch == 0 || held.epoch >= at->epoch || !node_health_is_lost(core, at)) { return; }
    if (successors_of(core, at->id, held).is_blocked && replica_release_keys(replica, at)) {
        node_core__place_again(core);
    }
}

void node_last_copy_release_keys(struct node_core *core) {
    const struct node_host *host = node_host(core);
    const uint64_t now_ns = env_now(host->env);
    if (now_ns < host->recovery->release_due_ns) { return; }
    host->recovery->release_due_ns = now_ns + RELEASE_CHECK_NS;
    replica_table_each(host->table, release_if_blocking, core);
}

bool node_last_copy_save(struct node_core *core, struct shard_id shard) {
    struct replica *replica = copy_of(core, shard);
    if (replica == NULL ||
        !successors_of(core, shard, shard_range_of(replica_descriptor(replica))).is_lost) {
        return true;
    }
    if (replica_set_aside(replica) != STATUS_OK) { return false; }
    participant_on_split(node_host(core)->participant, shard);
    return true;
}

uint32_t node_last_copy_remnant_count(const struct node_core *core) {
    struct apply_remnant it;
    uint32_t count = 0;
    for (uint32_t position = 0; apply_remnant_next(node_host(core)->apply, &position, &it);) {
        count++;
    }
    return count;
}

static bool may_be_needed(struct node_core *core, const struct apply_remnant *remnant) {
    if (remnant->range.epoch == 0) { return false; }
    const struct successors successors = successors_of(core, remnant->id, remnant->range);
    return successors.is_unknown || successors.is_lost || !node_host_was_confirmed(core) ||
           node_core_is_rebuilding(core);
}

void node_last_copy_drop_remnants(struct node_core *core) {
    const struct state_machine *machine = apply_machine(node_host(core)->apply);
    struct apply_remnant it;
    for (uint32_t position = 0; apply_remnant_next(node_host(core)->apply, &position, &it);) {
        if (may_be_needed(core, &it)) { continue; }
        machine->remove(machine->ctx, it.id);
        node_host_request_flush(core);
        position--;  // the last shard has taken its place
    }
}
