// SPDX-License-Identifier: Apache-2.0
// The defaults suit a node with 2 GiB. Under a lower limit they shrink in proportion, so that the
// cache and all 13 possible memtables take about half of it. They do not grow under a higher limit,
// which may be shared with other processes or exceed the machine's memory.
#include "api/node/config_internal.h"
#include "dataplane/base/minmax.h"

enum {
    MIB = 1 << 20,
    SCALE_MB_MAX = 2048,
    SCALE_MB_MIN = 128,
    // These leave room for commits of the maximum size.
    PROPOSALS_MB_MIN = 32,
    REQUESTS_MB_MIN = 64,
};

static void set_default(struct node_config *self, uint64_t *field, uint64_t value) {
    const uint64_t offset = (uint64_t)((char *)field - (char *)self);
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        if (CONFIG__SETTINGS[i].offset == offset && !self->is_explicit[i]) { *field = value; }
    }
}

struct node_config_memory node_config_fit_memory(struct node_config *self, uint64_t cgroup_limit) {
    uint64_t limit_mb = self->memory_mb;
    if (limit_mb == 0 && cgroup_limit != UINT64_MAX) { limit_mb = max_u64(cgroup_limit / MIB, 1); }
    const uint64_t mb =
        limit_mb == 0 ? SCALE_MB_MAX : min_u64(max_u64(limit_mb, SCALE_MB_MIN), SCALE_MB_MAX);
    set_default(self, &self->cache_mb, mb / 8);
    set_default(self, &self->write_buffer_mb, mb / 32);
    set_default(self, &self->max_inflight_bytes, max_u64(mb / 32, PROPOSALS_MB_MIN) * MIB);
    return (struct node_config_memory){
        .limit_mb = limit_mb,
        .log_write_buffer_size = mb / 32 * MIB,
        .changes_size = mb / 32 * MIB,
        .requests_size = max_u64(mb / 8, REQUESTS_MB_MIN) * MIB,
    };
}
