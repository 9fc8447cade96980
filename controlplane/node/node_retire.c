// SPDX-License-Identifier: Apache-2.0
// Removes the replicas of shards that were merged away without this node. Usually the left neighbor
// absorbs them, or its snapshot replaces them. But it may have left this node, or split again.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_absorb.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_last_copy.h"
#include "controlplane/node/node_rebuild.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_merge.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_absorb.h"

void node_core__note_absorbed(struct node_core *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->absorbed_count; i++) {
        if (shard_id_equal(self->absorbed[i], shard)) { return; }
    }
    self->absorbed = mem_realloc(self->absorbed, (self->absorbed_count + 1) * sizeof(shard));
    self->absorbed[self->absorbed_count++] = shard;
}

// The epoch of a key only grows. An unreported right half has a later one than the catalog shows.
static bool is_absorbed(const struct node_core *self, struct shard_id id,
                        struct shard_range range) {
    if (range.epoch == 0 || shard_is_remnant(id) || catalog_shard(self->catalog, id) != NULL) {
        return false;
    }
    const struct shard_descriptor *holder = catalog_shard_holding(self->catalog, range.start);
    return holder != NULL && holder->epoch > range.epoch;
}

// A left neighbor that lags behind the catalog may have the ABSORB ahead of it. So may one that
// is incomplete or has yet to open, because its snapshot may be older than the ABSORB.
static bool is_awaited(const struct node_core *self, struct slice start) {
    const struct shard_descriptor *left = catalog_shard_before(self->catalog, start);
    if (left == NULL || MUTANT(UNABSORBED)) { return false; }
    const struct replica *replica = replica_table_find(self->table, left->id);
    if (replica != NULL && replica_health(replica) != RAFT_WHOLE) {
        return !MUTANT(HOLLOW_AWAITS_NOTHING);
    }
    const bool lags = replica == NULL || replica_descriptor(replica)->epoch < left->epoch;
    if (lags && shard_descriptor_has_node(left, self->config.self.id) &&
        !MUTANT(ABSENT_AWAITS_NOTHING)) {
        return true;
    }
    const uint64_t epoch = apply_epoch_before(self->apply, start);
    return epoch != 0 && epoch < left->epoch;
}

// The survivor may have yet to absorb the replica, or may fail and leave it as the last copy.
static bool is_being_recovered(const struct node_core *self, struct slice start) {
    const struct shard_descriptor *holder = catalog_shard_holding(self->catalog, start);
    return holder != NULL && shard_recovery_is_pending(holder, &(struct shard_recovery){0});
}

// A recovery can bring a merged shard back, and a crash can make the catalog forget that for now.
static bool may_be_revived(struct node_core *self) {
    return !node_core_was_confirmed(self) && !MUTANT(RETIRES_UNCONFIRMED);
}

static bool retire(struct node_core *self, struct shard_id id, struct slice start) {
    if (replica_table_is_retiring(self->table, id)) { return true; }
    if (is_awaited(self, start) || is_being_recovered(self, start) || may_be_revived(self) ||
        node_last_copy_must_stay(self, id) || node_core__owes_donation(self) ||
        !node_last_copy_save(self, id) || replica_table_retire(self->table, id) != STATUS_OK) {
        return false;
    }
    MARK("node.retires_absorbed");
    node_core__describe_shard(self, id, NULL);
    apply_vacate(self->apply, id);
    participant_on_split(self->participant, id);
    node_core__place_again(self);  // a later shard may wait for its keys
    return true;
}

bool node_core__retire_absorbed(struct node_core *self) {
    // A rebuild undoes a merge that this node has missed.
    if (node_core_is_rebuilding(self)) { return false; }
    bool waits = false;
    for (uint32_t i = replica_table_count(self->table); i > 0; i--) {
        const struct shard_descriptor *here =
            replica_descriptor(replica_table_at(self->table, i - 1));
        if (is_absorbed(self, here->id, shard_range_of(here))) {
            waits |= !retire(self, here->id, bytes_slice(here->start));
        }
    }
    // The catalog does not list every merged shard, and a closed one may still hold keys.
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(self->apply, i)).v != 0; i++) {
        const struct shard_range range = apply_range(self->apply, id);
        if (replica_table_find(self->table, id) == NULL && is_absorbed(self, id, range)) {
            waits |= !retire(self, id, range.start);
        }
    }
    for (uint32_t i = self->absorbed_count; i > 0; i--) {
        const struct shard_descriptor *at = catalog_absorbed(self->catalog, self->absorbed[i - 1]);
        if (at == NULL || retire(self, at->id, bytes_slice(at->start))) {
            self->absorbed[i - 1] = self->absorbed[--self->absorbed_count];
        }
    }
    return waits || self->absorbed_count > 0;
}
