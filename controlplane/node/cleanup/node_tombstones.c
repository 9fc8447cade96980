// SPDX-License-Identifier: Apache-2.0
// Tombstones are chosen before a flush and dropped after it, so a crash cannot undo the reasons.
// A node can still lose its catalog, and get an older one from a lagging peer. So the log first
// records the catalog's version, the floor.
#include "controlplane/node/node_tombstones.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_data_repair.h"
#include "controlplane/node/node_rebuild.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_merge.h"
#include "dataplane/shard/shard_recovery.h"

// No shard has this id. Its tombstone holds the floor, or UINT64_MAX if the record is corrupt.
static const struct shard_id FLOOR_ID = {UINT64_C(1) << 62};

enum { CHOSEN_MAX = 1 << 17 };  // per flush

struct node_tombstones {
    const struct node_core *core;
    uint64_t version;  // of the catalog
    uint32_t count;
    uint32_t capacity;
    bool is_flushed;
    struct shard_id shards[];
};

static uint64_t floor_of(const struct node_core *core) {
    return node_core__bounds(core, FLOOR_ID).removed_incarnation;
}

static bool is_old(const struct node_core *core, struct shard_id shard) {
    const uint64_t next = catalog_shard_next(core->catalog);
    return shard.v < next && next - shard.v > NODE_TOMBSTONES_RECENT_IDS;
}

bool node_tombstones_catalog_is_stale(struct node_core *core) {
    const uint64_t floor = floor_of(core);
    return floor == UINT64_MAX ? !node_core_was_confirmed(core)
                               : catalog_version(core->catalog) < floor;
}

bool node_tombstones_may_be_dropped(const struct node_core *core, struct shard_id shard) {
    return floor_of(core) != 0 && is_old(core, shard);
}

static bool is_obsolete(const struct node_core *core, struct shard_id shard) {
    if (!is_old(core, shard)) { return false; }
    return (catalog_shard(core->catalog, shard) == NULL &&
            catalog_absorbed(core->catalog, shard) == NULL) ||
           MUTANT(PRUNES_LISTED);
}

// Only counts them if there is no capacity.
static bool collect(void *ctx, struct shard_id shard) {
    struct node_tombstones *self = ctx;
    if (!is_obsolete(self->core, shard)) { return true; }
    if (self->count < self->capacity) { self->shards[self->count] = shard; }
    return ++self->count < CHOSEN_MAX;
}

// Returns whether this node has exactly the shards and epochs of a current catalog. None of them
// then has the SPLIT of a former shard left to apply. Erased keyspaces do not count: whatever they
// split off is erased too.
static bool matches_catalog(struct node_core *core) {
    if (core->catalog_dirty || node_core_is_rebuilding(core) ||
        node_tombstones_catalog_is_stale(core)) {
        return false;
    }
    for (uint32_t i = 0; i < replica_table_count(core->table); i++) {
        const struct shard_descriptor *it = replica_descriptor(replica_table_at(core->table, i));
        if (catalog_shard(core->catalog, it->id) == NULL &&
            !catalog_key_is_erased(core->catalog, bytes_slice(it->start))) {
            return false;
        }
    }
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(core->apply, i)).v != 0; i++) {
        if (replica_table_find(core->table, id) == NULL && !shard_is_remnant(id) &&
            !replica_table_is_retiring(core->table, id) &&
            !catalog_key_is_erased(core->catalog, apply_range(core->apply, id).start)) {
            return false;
        }
    }
    return node_data_repair_is_done(core);
}

bool node_tombstones_flush_begin(struct node_core *core) {
    // An earlier release would ignore the floor, and may recover from an older catalog.
    if (!env_has_version(core->config.env, CLUSTER_VERSION_TOMBSTONE_GC)) { return false; }
    if (core->tombstones != NULL) { return !core->tombstones->is_flushed; }
    struct node_tombstones found = {.core = core};
    raftlog_each_removed(core->config.log, collect, &found);
    if (found.count < NODE_TOMBSTONES_BATCH ||
        (!matches_catalog(core) && !MUTANT(PRUNES_BEFORE_SPLIT))) {
        return false;
    }
    core->tombstones = mem_alloc(sizeof(found) + found.count * sizeof(struct shard_id));
    *core->tombstones =
        (struct node_tombstones){core, catalog_version(core->catalog), .capacity = found.count};
    raftlog_each_removed(core->config.log, collect, core->tombstones);
    return true;
}

void node_tombstones_flush_done(struct node_core *core, bool flushed) {
    struct node_tombstones *self = core->tombstones;
    if (self == NULL || self->is_flushed || (!flushed && !MUTANT(PRUNES_UNFLUSHED))) { return; }
    const struct log_store *log = raftlog_store(core->config.log);
    raftlog_forget(core->config.log, FLOOR_ID);  // a corrupt floor would stay the highest
    log->remove(log->ctx, FLOOR_ID, self->version);
    self->is_flushed = true;
}

void node_tombstones_drop_batch(struct node_core *core) {
    struct node_tombstones *self = core->tombstones;
    if (self == NULL || !self->is_flushed) { return; }
    for (uint32_t i = 0; i < NODE_TOMBSTONES_BATCH && self->count > 0; i++) {
        const struct shard_id shard = self->shards[--self->count];
        if (!is_obsolete(core, shard)) { continue; }  // a recovery has changed the catalog
        raftlog_forget(core->config.log, shard);
        apply_unload(core->apply, shard);
    }
    if (self->count > 0) { return; }
    mem_free(self);
    core->tombstones = NULL;
}
