// SPDX-License-Identifier: Apache-2.0
// Reads the unapplied part of a log, for the plans of both kinds of unsafe recovery.
#include "controlplane/node/node_forecast.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_merge.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/shard/shard_merge.h"

// The right shard may have to absorb its own neighbor first.
static bool can_absorb(const struct node_core *self, const struct shard_absorb *absorb) {
    const struct replica *right = replica_table_find(self->table, absorb->right);
    if (right != NULL && replica_is_ceded(right)) { return true; }
    struct log_entry entry;
    if ((right != NULL && !replica_has_copy(right)) ||
        !node_core__read_entry(self, absorb->right, absorb->index, &entry)) {
        return false;
    }
    const bool matches = entry.term == absorb->term;
    log_entry_unref(&entry);
    return matches && node_core__forecast(self, absorb->right).blocked.right.v == 0;
}

static void add_command(const struct node_core *self, const struct log_entry *entry,
                        struct node_forecast *out) {
    struct shard_split split;
    struct shard_absorb absorb;
    if (shard_is_split(entry->payload) && shard_split_decode(entry->payload, &split) == STATUS_OK) {
        out->splits = true;
        out->epoch += catalog_shard(self->catalog, split.right) != NULL ||
                      catalog_absorbed(self->catalog, split.right) != NULL;
    } else if (shard_absorb_decode(entry->payload, &absorb)) {
        const struct shard_descriptor *right = catalog_absorbed(self->catalog, absorb.right);
        if (right != NULL) { out->epoch = max_u64(out->epoch, right->epoch) + 1; }
        out->absorbs = absorb.right;
        if (out->blocked.right.v == 0 && !can_absorb(self, &absorb)) {
            out->blocked = (struct node_blocked_absorb){absorb.right, entry->term, entry->index};
        }
    } else if (shard_is_merge(entry->payload)) {
        out->cedes = true;
    }
}

struct node_forecast node_core__forecast(const struct node_core *self, struct shard_id shard) {
    const struct log_store *log = raftlog_store(self->config.log);
    const struct replica *replica = replica_table_find(self->table, shard);
    struct node_forecast forecast = {0};
    struct replica_frontiers f = {0};
    struct log_bounds bounds = {0};
    if (replica != NULL) {
        replica_frontiers(replica, &f);
        forecast.epoch = replica_descriptor(replica)->epoch;
        forecast.cedes = replica_is_ceded(replica);
    }
    if (shard_id_equal(shard, SHARD_CATALOG) ||
        log->bounds(log->ctx, shard, &bounds) != STATUS_OK) {
        return forecast;
    }
    struct log_entry entry;
    for (uint64_t index = max_u64(f.applied, bounds.trim_index) + 1;
         index <= bounds.last_index && node_core__read_entry(self, shard, index, &entry); index++) {
        if (entry.kind == LOG_ENTRY_COMMAND) { add_command(self, &entry, &forecast); }
        log_entry_unref(&entry);
    }
    return forecast;
}
