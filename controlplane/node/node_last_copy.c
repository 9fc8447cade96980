// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/node_last_copy.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_health.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_recover.h"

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
    for (uint32_t i = 0; i < replica_table_count(core->table);) {
        const struct shard_descriptor *it = replica_descriptor(replica_table_at(core->table, i++));
        if (shard_descriptor_contains(it, end) && catalog_shard(core->catalog, it->id) == NULL) {
            end = bytes_slice(it->end);
            i = 0;
        }
    }
    return end;
}

bool node_last_copy_must_stay(const struct node_core *core, struct shard_id shard) {
    const struct replica *replica = replica_table_find(core->table, shard);
    if (replica == NULL || !replica_has_copy(replica) || shard_id_equal(shard, SHARD_CATALOG) ||
        MUTANT(LAST_COPY_REMOVED)) {
        return false;
    }
    // This rule would mask the following bugs.
    if (MUTANT(REBUILD_REMOVES)) { return false; }
    if (MUTANT(REBUILD_RETIRES)) { return false; }
    if (MUTANT(RETIRES_UNCONFIRMED)) { return false; }
    const struct shard_range held = shard_range_of(replica_descriptor(replica));
    const struct slice end = end_of_merged_neighbors(core, held.end);
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    bool is_lost = false;
    for (const struct shard_descriptor *it = catalog_shard_holding(core->catalog, held.start);
         it != NULL && slice_compare(bytes_slice(it->start), end) < 0;
         it = catalog_right_neighbor(core->catalog, it)) {
        if (needs_this_node(&hearing, it)) { return false; }
        is_lost |= slice_compare(bytes_slice(it->start), held.end) < 0 &&
                   !node_hearing_has_majority(&hearing, it);
    }
    return is_lost;
}
