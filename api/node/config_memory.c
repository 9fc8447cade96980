// SPDX-License-Identifier: Apache-2.0
// Derives the defaults of the memory settings from memory_shares.h.
#include "api/node/config_internal.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"

enum {
    MIB = 1 << 20,
    // Five memtables stall writes. The write buffer and the last batch add three quarters of one.
    MEMTABLE_QUARTERS = 23,
    // This leaves room for commits of the maximum size.
    PROPOSALS_MB_MIN = 32,
    OPEN_CALLS_PER_MB = 10,
    CACHE_DIVISOR = 4,
    CACHE_MB_MAX = 1 << 20,   // as for limits.cache_mb
    UNLIMITED_MB_MIN = 4096,  // holds all shares of a node without a limit
};

bool config__is_explicit(const struct node_config *self, const uint64_t *field) {
    const uint64_t offset = (uint64_t)((const char *)field - (const char *)self);
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        if (CONFIG__SETTINGS[i].offset == offset) { return self->is_explicit[i]; }
    }
    return false;
}

static void set_default(struct node_config *self, uint64_t *field, uint64_t value) {
    if (!config__is_explicit(self, field)) { *field = value; }
}

// The other shares hold what passes through one shard loop, so only the cache gains from more
// memory. The rest is left to the page cache, which holds the same blocks compressed.
static uint64_t cache_mb(uint64_t usable_mb) {
    const uint64_t extra_mb = max_u64(usable_mb, MEMORY_SCALE_MB_MAX) - MEMORY_SCALE_MB_MAX;
    return min_u64(memory_share(MEMORY_BLOCK_CACHE, usable_mb) / MIB + extra_mb / CACHE_DIVISOR,
                   CACHE_MB_MAX);
}

struct node_config_memory node_config_fit_memory(struct node_config *self, uint64_t cgroup_limit,
                                                 uint64_t host_mb) {
    const uint64_t share_mb = min_u64(host_mb / self->nodes_per_host, cgroup_limit / MIB);
    const uint64_t usable_mb = self->memory_mb != 0 ? self->memory_mb : max_u64(share_mb, 1);
    const uint64_t mb = min_u64(max_u64(usable_mb, MEMORY_SCALE_MB_MIN), MEMORY_SCALE_MB_MAX);
    // A larger limit admits larger commits, so a mere share of the host only lowers the defaults.
    const bool is_stated = self->memory_mb != 0 || cgroup_limit != UINT64_MAX;
    const uint64_t implied_mb =
        usable_mb < UNLIMITED_MB_MIN ? min_u64(usable_mb, MEMORY_SCALE_MB_MAX) : 0;
    // The cache fills no host unasked: a pod without a limit sees all of its worker's memory.
    const bool is_promised = is_stated || implied_mb != 0 || self->nodes_per_host > 1 ||
                             config__is_explicit(self, &self->nodes_per_host);
    set_default(self, &self->cache_mb, cache_mb(is_promised ? usable_mb : mb));
    set_default(self, &self->write_buffer_mb,
                memory_share(MEMORY_MEMTABLES, mb) * 4 / MEMTABLE_QUARTERS / MIB);
    set_default(self, &self->max_inflight_bytes, max_u64(mb / 32, PROPOSALS_MB_MIN) * MIB);
    return (struct node_config_memory){
        .limit_mb = is_stated ? usable_mb : implied_mb,
        .usable_mb = usable_mb,
        .log_write_buffer_size = memory_share(MEMORY_LOG_INDEX, mb),
        .open_calls_max = config__is_explicit(self, &self->max_inflight_calls)
                              ? self->max_inflight_calls
                              : min_u64(self->max_inflight_calls, mb * OPEN_CALLS_PER_MB),
    };
}
