// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"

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
    const struct replica_usage usage = replica_table_usage(core->table);
    const struct homes_stats homes = homes_stats(node_core_homes(core));
    set_used(MEMORY_LOG_CACHE, usage.cache_size - min_u64(usage.cache_size, usage.proposals_size));
    set_used(MEMORY_PROPOSALS, usage.proposals_size);
    set_used(MEMORY_LOG_WRITES, WRITE_COPIES * usage.unsynced_size);
    set_used(MEMORY_SNAPSHOTS, usage.snapshot_size);
    set_used(MEMORY_CHANGES, changes_memory_size(core->changes));
    set_used(MEMORY_OUTBOX, dispatch_memory_size(core->dispatch));
    set_used(MEMORY_HOMES, homes.sending_size + homes.receiving_size);
}
