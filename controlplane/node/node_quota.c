// SPDX-License-Identifier: Apache-2.0
// Every node sums the sizes in heartbeats by itself, so no alarm has to be raised or cleared.
#include "controlplane/node/node_quota.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/base/units.h"
#include "dataplane/obs/metrics.h"
#include "txn/apply/apply_sweep.h"

#include <stdio.h>
#include <string.h>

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

struct node_quotas {
    struct node_quotas_config config;
    struct node_quota *quotas;  // a hash table
};

// Returns the keyspace's next shard, or its first after NULL.
static const struct shard_descriptor *next_shard(const struct node_quotas *self, uint32_t keyspace,
                                                 const struct shard_descriptor *shard) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    const struct slice first = slice_make(prefix, sizeof(prefix));
    const struct slice key = shard != NULL ? bytes_slice(shard->end) : first;
    return slice_has_prefix(key, first)
               ? shard_map_find(catalog_shard_map(self->config.catalog), key)
               : NULL;
}

uint64_t node_quotas_used(const struct node_quotas *self, uint32_t keyspace) {
    uint64_t used = 0;
    for (const struct shard_descriptor *it = NULL; (it = next_shard(self, keyspace, it)) != NULL;) {
        used += operations_current_size(self->config.operations, it);
    }
    return used;
}

static struct node_quota *find(const struct node_quotas *self, uint32_t keyspace) {
    struct node_quota *found;
    HASH_FIND(hh, self->quotas, &keyspace, sizeof(keyspace), found);
    return found;
}

static bool has_quota(const struct catalog_keyspace *keyspace) {
    return keyspace != NULL && keyspace->options.max_size != 0 &&
           !catalog_keyspace_is_deleted(keyspace);
}

static struct node_quota *add(struct node_quotas *self, const struct catalog_keyspace *keyspace) {
    ASSERT(HASH_COUNT(self->quotas) < CATALOG_KEYSPACES_MAX);
    struct node_quota *quota = mem_alloc(sizeof(*quota));
    quota->keyspace = keyspace->id;
    memcpy(quota->name, keyspace->name, sizeof(quota->name));
    quota->used_metric = metric_acquire(METRIC_quota_used_bytes, quota->name, NULL);
    quota->limit_metric = metric_acquire(METRIC_quota_limit_bytes, quota->name, NULL);
    HASH_ADD(hh, self->quotas, keyspace, sizeof(quota->keyspace), quota);
    return quota;
}

static void drop(struct node_quotas *self, struct node_quota *quota) {
    metric_release(quota->used_metric);
    metric_release(quota->limit_metric);
    HASH_DEL(self->quotas, quota);
    mem_free(quota);
}

// Only flushed data has a size, so flush early if the rest might exceed the quota.
static bool needs_early_flush(struct node_quotas *self, struct node_quota *quota, uint64_t limit) {
    const uint64_t now_ns = env_now(self->config.env);
    if (quota->admitted < FLUSH_SIZE_MIN || quota->used + quota->admitted <= limit ||
        now_ns < quota->next_flush_ns) {
        return false;
    }
    quota->admitted = 0;
    quota->next_flush_ns = now_ns + FLUSH_INTERVAL_NS;
    return true;
}

// Followers collect garbage too, because a new leader reports the size of its own replica.
static void urge_sweeps(struct node_quotas *self, uint32_t keyspace) {
    for (const struct shard_descriptor *it = NULL; (it = next_shard(self, keyspace, it)) != NULL;) {
        apply_sweep_urge(self->config.apply, it->id);
    }
}

// Returns whether a flush is needed.
static bool update(struct node_quotas *self, const struct catalog_keyspace *keyspace) {
    struct node_quota *quota = find(self, keyspace->id);
    if (quota == NULL) { quota = add(self, keyspace); }
    const uint64_t used = node_quotas_used(self, keyspace->id);
    const uint64_t limit = keyspace->options.max_size;
    const bool was_within = quota->used <= limit;
    quota->used = used;
    metric_set(quota->used_metric, (int64_t)used);
    metric_set(quota->limit_metric, (int64_t)limit);
    if (used <= limit) { return needs_early_flush(self, quota, limit); }
    urge_sweeps(self, keyspace->id);
    return was_within;  // otherwise a follower would report too little after a failover
}

bool node_quotas_update(struct node_quotas *self) {
    bool needs_flush = false;
    for (struct node_quota *next, *it = self->quotas; it != NULL; it = next) {
        next = it->hh.next;
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_id(self->config.catalog, it->keyspace);
        if (!has_quota(keyspace) || strcmp(keyspace->name, it->name) != 0) { drop(self, it); }
    }
    for (uint32_t i = 0; i < catalog_keyspace_count(self->config.catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(self->config.catalog, i);
        if (has_quota(keyspace)) { needs_flush |= update(self, keyspace); }
    }
    return needs_flush;
}

struct node_quotas *node_quotas_create(const struct node_quotas_config *config) {
    struct node_quotas *self = mem_alloc(sizeof(*self));
    self->config = *config;
    return self;
}

void node_quotas_destroy(struct node_quotas *self) {
    for (struct node_quota *next, *it = self->quotas; it != NULL; it = next) {
        next = it->hh.next;
        drop(self, it);
    }
    mem_free(self);
}

// The limit comes from the catalog, so raising it takes effect at once. api/proto/errors.c
// recognizes the beginning of the message.
static const char *refusal(const struct node_quotas *self, struct slice key, size_t size) {
    struct node_quota *quota =
        key.size >= SHARD_KEYSPACE_PREFIX_SIZE ? find(self, shard_keyspace_of(key)) : NULL;
    if (quota == NULL) { return NULL; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(self->config.catalog, quota->keyspace);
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

const char *node_quotas_refusal(const struct node_quotas *self, const struct replica *replica,
                                size_t size) {
    return self->quotas != NULL
               ? refusal(self, bytes_slice(replica_descriptor(replica)->start), size)
               : NULL;
}
