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

struct node_config_memory node_config_fit_memory(struct node_config *self, uint64_t cgroup_limit) {
    uint64_t limit_mb = self->memory_mb;
    if (limit_mb == 0 && cgroup_limit != UINT64_MAX) { limit_mb = max_u64(cgroup_limit / MIB, 1); }
    const uint64_t mb = limit_mb == 0
                            ? MEMORY_SCALE_MB_MAX
                            : min_u64(max_u64(limit_mb, MEMORY_SCALE_MB_MIN), MEMORY_SCALE_MB_MAX);
    set_default(self, &self->cache_mb, memory_share(MEMORY_BLOCK_CACHE, mb) / MIB);
    set_default(self, &self->write_buffer_mb,
                memory_share(MEMORY_MEMTABLES, mb) * 4 / MEMTABLE_QUARTERS / MIB);
    set_default(self, &self->max_inflight_bytes, max_u64(mb / 32, PROPOSALS_MB_MIN) * MIB);
    return (struct node_config_memory){
        .limit_mb = limit_mb,
        .log_write_buffer_size = memory_share(MEMORY_LOG_INDEX, mb),
        .open_calls_max = config__is_explicit(self, &self->max_inflight_calls)
                              ? self->max_inflight_calls
                              : min_u64(self->max_inflight_calls, mb * OPEN_CALLS_PER_MB),
    };
}
