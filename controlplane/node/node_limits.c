// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/node_limits.h"

#include "controlplane/node/node_core_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/base/units.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_turns.h"
#include "txn/apply/apply_sweep.h"
#include "txn/gateway/gateway_rate.h"

#include <stdio.h>
#include <string.h>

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

// --- Storage quotas
// Every node sums the sizes in heartbeats by itself, so no alarm has to be raised or cleared.

#define FLUSH_INTERVAL_NS UINT64_C(5000000000)

enum { FLUSH_SIZE_MIN = 1 << 20 };

struct node_quota {
    uint32_t keyspace;
    char name[CATALOG_NAME_SIZE_MAX];  // labels the metrics
    uint64_t used;
    uint64_t admitted;  // bytes since it last asked for a flush
    uint64_t next_flush_ns;
    struct metric *used_metric;
    struct metric *limit_metric;
    char refusal[ERR_MESSAGE_SIZE];
    struct table_handle hh;
};

// Returns the keyspace's next shard, or its first after NULL.
static const struct shard_descriptor *next_shard(const struct node_core *self, uint32_t keyspace,
                                                 const struct shard_descriptor *shard) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    const struct slice first = slice_make(prefix, sizeof(prefix));
    const struct slice key = shard != NULL ? bytes_slice(shard->end) : first;
    return slice_has_prefix(key, first) ? shard_map_find(catalog_shard_map(self->catalog), key)
                                        : NULL;
}

uint64_t node_quota_used(const struct node_core *self, uint32_t keyspace) {
    uint64_t used = 0;
    for (const struct shard_descriptor *it = NULL; (it = next_shard(self, keyspace, it)) != NULL;) {
        used += operations_current_size(node_core__operations(self), it);
    }
    return used;
}

static struct node_quota *find(const struct node_core *self, uint32_t keyspace) {
    struct node_quota *found;
    HASH_FIND(hh, self->quotas, &keyspace, sizeof(keyspace), found);
    return found;
}

static bool has_quota(const struct catalog_keyspace *keyspace) {
    return keyspace != NULL && keyspace->options.max_size != 0 &&
           !catalog_keyspace_is_deleted(keyspace);
}

static struct node_quota *add(struct node_core *self, const struct catalog_keyspace *keyspace) {
    ASSERT(HASH_COUNT(self->quotas) < CATALOG_KEYSPACES_MAX);
    struct node_quota *quota = mem_alloc(sizeof(*quota));
    quota->keyspace = keyspace->id;
    memcpy(quota->name, keyspace->name, sizeof(quota->name));
    quota->used_metric = metric_acquire(METRIC_quota_used_bytes, quota->name, NULL);
    quota->limit_metric = metric_acquire(METRIC_quota_limit_bytes, quota->name, NULL);
    HASH_ADD(hh, self->quotas, keyspace, sizeof(quota->keyspace), quota);
    return quota;
}

static void drop(struct node_core *self, struct node_quota *quota) {
    metric_release(quota->used_metric);
    metric_release(quota->limit_metric);
    HASH_DEL(self->quotas, quota);
    mem_free(quota);
}

// Only flushed data has a size, so flush early if the rest might exceed the quota.
static void flush_if_close(struct node_core *self, struct node_quota *quota, uint64_t limit) {
    const uint64_t now_ns = env_now(self->config.env);
    if (quota->admitted < FLUSH_SIZE_MIN || quota->used + quota->admitted <= limit ||
        now_ns < quota->next_flush_ns) {
        return;
    }
    quota->admitted = 0;
    quota->next_flush_ns = now_ns + FLUSH_INTERVAL_NS;
    self->wants_flush = true;
}

// Followers collect garbage too, because a new leader reports the size of its own replica.
static void urge_sweeps(struct node_core *self, uint32_t keyspace) {
    for (const struct shard_descriptor *it = NULL; (it = next_shard(self, keyspace, it)) != NULL;) {
        apply_sweep_urge(self->apply, it->id);
    }
}

static void update(struct node_core *self, const struct catalog_keyspace *keyspace) {
    struct node_quota *quota = find(self, keyspace->id);
    if (quota == NULL) { quota = add(self, keyspace); }
    const uint64_t used = node_quota_used(self, keyspace->id);
    const uint64_t limit = keyspace->options.max_size;
    // Otherwise a follower would report too little after a failover.
    self->wants_flush |= used > limit && quota->used <= limit;
    quota->used = used;
    metric_set(quota->used_metric, (int64_t)used);
    metric_set(quota->limit_metric, (int64_t)limit);
    if (used > limit) {
        urge_sweeps(self, keyspace->id);
    } else {
        flush_if_close(self, quota, limit);
    }
}

void node_core__quotas_update(struct node_core *self) {
    for (struct node_quota *next, *it = self->quotas; it != NULL; it = next) {
        next = it->hh.next;
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_id(self->catalog, it->keyspace);
        if (!has_quota(keyspace) || strcmp(keyspace->name, it->name) != 0) { drop(self, it); }
    }
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(self->catalog, i);
        if (has_quota(keyspace)) { update(self, keyspace); }
    }
}

void node_core__quotas_deinit(struct node_core *self) {
    for (struct node_quota *next, *it = self->quotas; it != NULL; it = next) {
        next = it->hh.next;
        drop(self, it);
    }
}

// The limit comes from the catalog, so raising it takes effect at once. api/proto/errors.c
// recognizes the beginning of the message.
static const char *refusal(const struct node_core *self, struct slice key, size_t size) {
    struct node_quota *quota =
        key.size >= SHARD_KEYSPACE_PREFIX_SIZE ? find(self, shard_keyspace_of(key)) : NULL;
    if (quota == NULL) { return NULL; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(self->catalog, quota->keyspace);
    if (!has_quota(keyspace) || quota->used <= keyspace->options.max_size) {
        quota->admitted += size;
        return NULL;
    }
    char sizes[2][UNITS_TEXT_SIZE];
    (void)snprintf(quota->refusal, sizeof(quota->refusal),
                   "storage quota exceeded: the keyspace uses %s, and its --max-size is %s; "
                   "raise it, or delete data, which frees space after the retention period and "
                   "any pins%s",
                   units_format_size(quota->used, sizes[0]),
                   units_format(keyspace->options.max_size, UNITS_BYTES, sizes[1]),
                   keyspace->options.manual_compaction ? ", once you run `etcdctl compact`" : "");
    return quota->refusal;
}

const char *node_core__quota_refusal(void *ctx, const struct replica *replica, size_t size) {
    const struct node_core *self = ctx;
    return self->quotas != NULL
               ? refusal(self, bytes_slice(replica_descriptor(replica)->start), size)
               : NULL;
}

// --- Fair sharing and rate limits

void node_core_share_fairly(struct node_core *self, uint64_t quantum) {
    self->quantum = quantum;
    node_core__set_quantum(self);
}

// A quantum grows with the disk's latency, so that it allows the same rate on every disk.
void node_core__set_quantum(struct node_core *self) {
    enum { FAST_SYNC_NS = 2000000 };
    const uint64_t sync_ns = max_u64(self->watchdog.latency_ns, FAST_SYNC_NS);
    replica_table_set_quantum(self->table, self->quantum * sync_ns / FAST_SYNC_NS);
}

void node_core__set_rates(struct node_core *self) {
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(self->catalog, i);
        if (keyspace->options.max_ops != 0 || keyspace->options.max_bandwidth != 0) {
            gateway_rate_set(self->gateway, keyspace->id, keyspace->name, &keyspace->options);
        }
    }
    gateway_rate_sweep(self->gateway);
}
