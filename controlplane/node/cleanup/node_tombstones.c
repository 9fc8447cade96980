// SPDX-License-Identifier: Apache-2.0
// Tombstones are chosen before a flush and dropped after it, so a crash cannot undo the reasons.
// A node can still lose its catalog, and get an older one from a lagging peer. So the log first
// records the catalog's version, the GC version.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/shard/shard_recovery.h"

// No shard has this id. Its tombstone holds the GC version, or UINT64_MAX if it is corrupt.
static const struct shard_id GC_VERSION_ID = {UINT64_C(1) << 62};

enum { CHOSEN_MAX = 1 << 17 };  // per flush

struct node_tombstones {
    const struct node_core *core;
    uint64_t version;  // of the catalog
    uint32_t count;
    uint32_t capacity;
    bool is_flushed;
    struct shard_id shards[];
};

static uint64_t gc_version_of(const struct node_core *core) {
    return node_core__bounds(core, GC_VERSION_ID).removed_incarnation;
}

static bool is_old(const struct node_core *core, struct shard_id shard) {
    const uint64_t next = catalog_shard_next(node_host(core)->catalog);
    return shard.v < next && next - shard.v > NODE_TOMBSTONES_RECENT_IDS;
}

bool node_tombstones_catalog_is_stale(struct node_core *core) {
    const uint64_t gc_version = gc_version_of(core);
    return gc_version == UINT64_MAX ? !node_host_was_confirmed(core)
                                    : catalog_version(node_host(core)->catalog) < gc_version;
}

bool node_tombstones_may_be_dropped(const struct node_core *core, struct shard_id shard) {
    return gc_version_of(core) != 0 && is_old(core, shard);
}

static bool is_obsolete(const struct node_core *core, struct shard_id shard) {
    if (!is_old(core, shard)) { return false; }
    return (catalog_shard(node_host(core)->catalog, shard) == NULL &&
            catalog_absorbed(node_host(core)->catalog, shard) == NULL) ||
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
    const struct node_host *host = node_host(core);
    if (node_host_catalog_is_dirty(core) || node_core_is_rebuilding(core) ||
        node_tombstones_catalog_is_stale(core)) {
        return false;
    }
    for (uint32_t i = 0; i < replica_table_count(host->table); i++) {
        const struct shard_descriptor *it = replica_descriptor(replica_table_at(host->table, i));
        if (catalog_shard(host->catalog, it->id) == NULL &&
            !catalog_key_is_erased(host->catalog, bytes_slice(it->start))) {
            return false;
        }
    }
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(host->apply, i)).v != 0; i++) {
        if (replica_table_find(host->table, id) == NULL && !shard_is_remnant(id) &&
            !replica_table_is_retiring(host->table, id) &&
            !catalog_key_is_erased(host->catalog, apply_range(host->apply, id).start)) {
            return false;
        }
    }
    return node_data_repair_is_done(core);
}

bool node_tombstones_flush_begin(struct node_core *core) {
    const struct node_host *host = node_host(core);
    if (host->cleanup->tombstones != NULL) { return !host->cleanup->tombstones->is_flushed; }
    struct node_tombstones found = {.core = core};
    raftlog_each_removed(host->log, collect, &found);
    if (found.count < NODE_TOMBSTONES_BATCH ||
        (!matches_catalog(core) && !MUTANT(PRUNES_BEFORE_SPLIT))) {
        return false;
    }
    host->cleanup->tombstones = mem_alloc(sizeof(found) + found.count * sizeof(struct shard_id));
    *host->cleanup->tombstones =
        (struct node_tombstones){core, catalog_version(host->catalog), .capacity = found.count};
    raftlog_each_removed(host->log, collect, host->cleanup->tombstones);
    return true;
}

void node_tombstones_flush_done(struct node_core *core, bool flushed) {
    const struct node_host *host = node_host(core);
    struct node_tombstones *self = host->cleanup->tombstones;
    if (self == NULL || self->is_flushed || (!flushed && !MUTANT(PRUNES_UNFLUSHED))) { return; }
    const struct log_store *log = raftlog_store(host->log);
    raftlog_forget(host->log, GC_VERSION_ID);  // a corrupt one would stay the highest
    log->remove(log->ctx, GC_VERSION_ID, self->version);
    self->is_flushed = true;
}

void node_tombstones_drop_batch(struct node_core *core) {
    const struct node_host *host = node_host(core);
    struct node_tombstones *self = host->cleanup->tombstones;
    if (self == NULL || !self->is_flushed) { return; }
    for (uint32_t i = 0; i < NODE_TOMBSTONES_BATCH && self->count > 0; i++) {
        const struct shard_id shard = self->shards[--self->count];
        if (!is_obsolete(core, shard)) { continue; }  // a recovery has changed the catalog
        raftlog_forget(host->log, shard);
        apply_unload(host->apply, shard);
    }
    if (self->count > 0) { return; }
    mem_free(self);
    host->cleanup->tombstones = NULL;
}
