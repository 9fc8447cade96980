// SPDX-License-Identifier: Apache-2.0
// sizing.h - the cores that a node may use, and the threads that it starts for them.
// Thread:     any.
// See:        docs/how-to/hardware.md "Threads"; tests/unit/api/daemon/sizing_test.c
#pragma once

#include "api/node/config.h"

// Returns an equal share of the cores that CPU affinity allows, or the cgroup's quota if that is
// lower. At least 1.
uint64_t sizing_cores(uint64_t allowed, uint64_t cgroup_quota, uint64_t nodes_per_host);

struct sizing_threads {
    uint32_t pollers;
    uint32_t readers;
    uint32_t cache_readers;  // 0 = cached reads stay on the shard loop
    uint32_t compactions;
};

// Explicit settings keep their values. `memory_mb` is the node's usable memory.
struct sizing_threads sizing_threads(const struct node_config *config, uint64_t cores,
                                     uint64_t memory_mb);
