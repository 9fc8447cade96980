// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/node_limits.h"

#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "txn/apply/apply_transfers.h"
#include "txn/collection/collection.h"
#include "txn/gateway/gateway_rate.h"

// --- Memory

enum {
    LOG_SIZE = 1 << 30,
    LOG_SIZE_MIN = 4 << 20,
    WRITE_COPIES = 2,  // of an unsynced entry: in its batch, and in sectors
    WINDOWS_PER_SYNC = 4,
    SNAPSHOT_WINDOWS = 3,  // one for sending, and two for receiving
    OUTBOX_KEY_LISTS = 3,
    OUTBOX_FAILURE_SIZE = 24,
};

void node_memory_configure(struct node_core_config *config, uint64_t limit_mb) {
    const uint64_t unsynced_peak = memory_share(MEMORY_LOG_WRITES, limit_mb) / WRITE_COPIES;
    const uint64_t unsynced_size = unsynced_peak / 3 * 2;
    config->memory_mb = limit_mb;
    config->budgets = (struct replica_budgets){
        .cache_size = memory_share(MEMORY_LOG_CACHE, limit_mb),
        // One node may lead all shards of the largest transaction, which prepare together.
        .proposals_size =
            max_u64(memory_share(MEMORY_PROPOSALS, limit_mb), COMMAND_PAYLOAD_SIZE_MAX),
        .unacked_size = unsynced_size / WINDOWS_PER_SYNC,
        .unsynced_size = unsynced_size,
        .snapshot_size = memory_share(MEMORY_SNAPSHOTS, limit_mb) / SNAPSHOT_WINDOWS,
        .log_size = LOG_SIZE,
        .log_size_min = LOG_SIZE_MIN,
    };
    config->changes.size_max = memory_share(MEMORY_CHANGES, limit_mb) / 2;
    config->homes.size_max = memory_share(MEMORY_HOMES, limit_mb) / 2;
    const uint64_t outbox_half = memory_share(MEMORY_OUTBOX, limit_mb) / 2;
    config->dispatch.size_max = outbox_half / OUTBOX_KEY_LISTS;
    while (config->dispatch.parked_max > outbox_half / OUTBOX_FAILURE_SIZE) {
        config->dispatch.parked_max /= 2;
    }
}

static void set_used(enum memory_owner owner, uint64_t size) {
    metrics_set(METRIC_memory_used_bytes, memory_owner_name(owner), (int64_t)size);
}

void node_memory_publish(struct node_core *core) {
    const struct replica_usage usage = replica_table_usage(node_core_table(core));
    const struct homes_stats homes = homes_stats(node_core_homes(core));
    set_used(MEMORY_LOG_CACHE, usage.cache_size - min_u64(usage.cache_size, usage.proposals_size));
    set_used(MEMORY_PROPOSALS, usage.proposals_size);
    set_used(MEMORY_LOG_WRITES, WRITE_COPIES * usage.unsynced_size);
    set_used(MEMORY_SNAPSHOTS, usage.snapshot_size + apply_read_ahead_size(node_core_apply(core)));
    set_used(MEMORY_CHANGES, changes_memory_size(node_core_changes(core)));
    set_used(MEMORY_OUTBOX, dispatch_memory_size(node_core_dispatch(core)));
    set_used(MEMORY_COLLECTIONS, collection_memory_size(node_core_collections(core)));
    set_used(MEMORY_HOMES, homes.sending_size + homes.receiving_size);
}

// --- Manual compaction

enum { LARGE_SIZE = 256 << 20 };  // of a keyspace whose history deserves a warning

void node_history_report(struct node_core *self, struct node_history history) {
    node_retention_report(node_core_retention(self), history);
}

uint64_t node_history_uncompacted_size(struct node_core *self, uint32_t id) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(node_core_catalog(self), id);
    if (!node_retention_is_overdue(node_core_retention(self), keyspace)) { return 0; }
    const uint64_t size = node_quota_used(self, id);
    const uint64_t quota = keyspace->options.max_size;
    return size >= LARGE_SIZE || (quota != 0 && size >= quota / 2) ? size : 0;
}

uint64_t node_history_dominated_size(struct node_core *self, uint32_t keyspace) {
    const bool dominates = node_retention_history(node_core_retention(self), keyspace).dominates;
    return dominates ? node_history_uncompacted_size(self, keyspace) : 0;
}

uint64_t node_history_dominated_total(struct node_core *self) {
    uint32_t count = 0;
    const struct node_history *histories =
        node_retention_histories(node_core_retention(self), &count);
    uint64_t total = 0;
    for (uint32_t i = 0; i < count; i++) {
        total += node_history_dominated_size(self, histories[i].keyspace);
    }
    return total;
}

// --- Rate limits

void node_limits_set_rates(const struct catalog *catalog, struct gateway *gateway) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (keyspace->options.max_ops != 0 || keyspace->options.max_bandwidth != 0) {
            gateway_rate_set(gateway, keyspace->id, keyspace->name, &keyspace->options);
        }
    }
    gateway_rate_sweep(gateway);
}
