// SPDX-License-Identifier: Apache-2.0
// A GC threshold is closed, so the entry that set it follows every commit up to that timestamp.
// A log that is truncated to its last entry afterward holds none of them.
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/units.h"

#include <inttypes.h>

enum { FLUSH_PAUSE_NS = 250000000, FLUSH_DOUBLINGS_MAX = 7 };

struct node_purge_log {
    struct shard_id shard;
    uint64_t last_index;
};

void node_purge_flush(struct node_purge *self, struct node_core *core) {
    const uint64_t now_ns = env_now(node_host(core)->env);
    if (now_ns < self->flush_due_ns) { return; }
    self->flush_due_ns =
        now_ns + ((uint64_t)FLUSH_PAUSE_NS << min_u64(self->flushes++, FLUSH_DOUBLINGS_MAX));
    node_host_request_flush(core);
}

static enum status wait_for(struct err *err, struct shard_id shard, const char *reason) {
    return err_set(err, STATUS_UNAVAILABLE, "shard %" PRIu64 " %s", shard.v, reason);
}

// Returns NULL for a key outside the scope.
static const struct catalog_keyspace *keyspace_of(const struct node_purge *self,
                                                  const struct node_core *core, struct slice key) {
    for (uint32_t i = 0; i < self->scope.count && key.size >= SHARD_KEYSPACE_PREFIX_SIZE; i++) {
        const uint32_t id = self->scope.keyspaces[i];
        if (id == shard_keyspace_of(key)) {
            return catalog_keyspace_by_id(node_host(core)->catalog, id);
        }
    }
    return NULL;
}

static enum status wait_for_pin(struct err *err, uint64_t id, struct slice owner,
                                const struct catalog_keyspace *keyspace) {
    return err_set(err, STATUS_UNAVAILABLE,
                   "pin %016" PRIx64 " (%.*s) keeps the history of %s; let its owner catch up, or "
                   "use `lightcone pin release`",
                   id, (int)owner.size, (const char *)owner.data, keyspace->name);
}

static enum status raise_threshold(struct node_core *core, struct replica *replica,
                                   const struct catalog_keyspace *keyspace, struct hlc_ts want,
                                   struct err *err) {
    const struct shard_id id = replica_shard(replica);
    const struct apply_purge_shard shard = apply_purge_shard(node_host(core)->apply, id);
    const struct command_held *held = shard.held;
    if (shard.has_snapshot) { return wait_for(err, id, "is receiving a snapshot"); }
    if (!hlc_before(held->gc, want)) { return STATUS_OK; }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        if (hlc_before(pin->at, want) && hlc_wall_us(pin->until) >= node_host_wall_us(core)) {
            return wait_for_pin(err, pin->id, slice_from_string(pin->owner), keyspace);
        }
    }
    for (uint32_t i = 0; i < held->followers.count; i++) {
        const struct command_follower *it = &held->followers.items[i].follower;
        if (hlc_before(it->at, want)) { return wait_for_pin(err, it->id, it->owner, keyspace); }
    }
    if (held->fence.raised && hlc_before(held->fence.since, want)) {
        return wait_for(err, id, "is being restored; finish or abort the restore");
    }
    const uint64_t left_us = node_core__retain_up_to(core, replica, want);
    if (left_us == 0) {
        return wait_for(err, id,
                        "has yet to advance its GC threshold; if this lasts, see `lightcone "
                        "cluster status`");
    }
    char text[UNITS_TEXT_SIZE];
    return err_set(
        err, STATUS_UNAVAILABLE,
        "the retention period of %s (%s) has not passed; `lightcone keyspace alter` can shorten it",
        keyspace->name,
        left_us == UINT64_MAX ? "forever" : units_format(keyspace->retention_ms, UNITS_MS, text));
}

// Call it once the threshold has reached `want`.
static enum status purge_receipts(struct node_core *core, struct replica *replica,
                                  struct hlc_ts want, struct err *err) {
    struct apply *apply = node_host(core)->apply;
    const struct shard_id id = replica_shard(replica);
    const struct command_receipts *receipts = &apply_purge_shard(apply, id).held->receipts;
    if (receipts->have_keys && hlc_before(receipts->purged, want)) {
        node_core__widen_receipts(core, replica, want);
    } else if (apply_purge_receipts(apply, id)) {
        return STATUS_OK;
    }
    return wait_for(err, id, "is removing the keys from its transaction outcomes");
}

static enum status check_leftovers(const struct node_purge *self, struct node_core *core,
                                   struct err *err) {
    const struct node_host *host = node_host(core);
    if (host->cleanup->erase.version < self->removal_version) {
        return err_set(err, STATUS_UNAVAILABLE, "its copy of the catalog is out of date");
    }
    if (node_erase_is_running(core)) {
        return err_set(err, STATUS_UNAVAILABLE, "removing the replicas of erased keyspaces");
    }
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(host->apply, i)).v != 0; i++) {
        if (replica_table_find(host->table, id) == NULL &&
            keyspace_of(self, core, apply_range(host->apply, id).start) != NULL) {
            return wait_for(err, id,
                            "has left a copy of its rows; if this lasts, replace the node");
        }
    }
    return STATUS_OK;
}

enum status node_purge_shards(struct node_purge *self, struct node_core *core, struct err *err) {
    const struct node_host *host = node_host(core);
    enum status st = check_leftovers(self, core, err);
    bool is_flushed = true;
    for (uint32_t i = 0; i < replica_table_count(host->table); i++) {
        struct replica *replica = replica_table_at(host->table, i);
        const struct catalog_keyspace *keyspace =
            keyspace_of(self, core, bytes_slice(replica_descriptor(replica)->start));
        if (keyspace == NULL) { continue; }
        if (raise_threshold(core, replica, keyspace, self->scope.before, err) != STATUS_OK ||
            purge_receipts(core, replica, self->scope.before, err) != STATUS_OK) {
            st = STATUS_UNAVAILABLE;
        }
        const struct apply_purge_shard shard =
            apply_purge_shard(host->apply, replica_shard(replica));
        is_flushed &= !hlc_before(shard.filter_gc, self->scope.before);
        if (shard.has_snapshot) { node_purge_flush(self, core); }  // drops an abandoned one
    }
    if (st != STATUS_OK || is_flushed) { return st; }
    node_purge_flush(self, core);
    return err_set(err, STATUS_UNAVAILABLE, "flushing the store");
}

static void add_log(void *ctx, struct shard_id shard, const struct log_bounds *bounds) {
    struct node_purge *self = ctx;
    ARRAY_RESERVE(self->logs, self->log_count, self->log_capacity, 16);
    self->logs[self->log_count++] = (struct node_purge_log){shard, bounds->last_index};
}

// All logs count: a prepare names keys of other keyspaces, and a closed log has no known keyspace.
enum status node_purge_logs(struct node_purge *self, struct node_core *core, struct err *err) {
    if (!self->has_listed) { raftlog_each(node_host(core)->log, add_log, self); }
    self->has_listed = true;
    for (; self->log_count > 0; self->log_count--) {
        const struct node_purge_log *log = &self->logs[self->log_count - 1];
        const struct log_bounds bounds = node_core__bounds(core, log->shard);
        const bool is_open = replica_table_find(node_host(core)->table, log->shard) != NULL;
        if (bounds.trim_index + is_open >= min_u64(log->last_index, bounds.last_index)) {
            continue;
        }
        node_purge_flush(self, core);
        return wait_for(err, log->shard,
                        is_open ? "keeps its Raft log until all its replicas have caught up"
                                : "has left its Raft log; if this lasts, replace the node");
    }
    return STATUS_OK;
}

void node_purge_deinit(struct node_purge *self) {
    mem_free(self->logs);
}
