// SPDX-License-Identifier: Apache-2.0
// The pools add up to more threads than there are cores: readers mostly wait for the disk, and
// compactions run at low priority. The maximums are what one shard loop can keep busy.
#include "api/daemon/sizing.h"

#include "api/rpc/rpc.h"
#include "dataplane/base/minmax.h"

enum {
    CORES_PER_THREAD = 4,
    READERS_MIN = 4,
    READERS_MAX = 32,
    OFFLOAD_CORES_MIN = 3,
    CACHE_READERS_MIN = 2,
    CACHE_READERS_MAX = 8,
    COMPACTIONS_MIN = 2,  // a long one leaves room for the next of level 0
    COMPACTIONS_MAX = 8,
    // No memory share covers the buffers of readers and compactions.
    MEMORY_MB_PER_READER = 128,
    MEMORY_MB_PER_COMPACTION = 512,
};

uint64_t sizing_cores(uint64_t allowed, uint64_t cgroup_quota, uint64_t nodes_per_host) {
    return max_u64(min_u64(allowed / nodes_per_host, cgroup_quota), 1);
}

static uint32_t within(uint64_t count, uint32_t low, uint32_t high) {
    return (uint32_t)min_u64(max_u64(count, low), high);
}

struct sizing_threads sizing_threads(const struct node_config *config, uint64_t cores,
                                     uint64_t memory_mb) {
    const uint64_t quarter = cores / CORES_PER_THREAD;
    struct sizing_threads threads = {
        .pollers = within(quarter, 1, RPC_POLLERS_MAX),
        .readers =
            within(min_u64(cores, memory_mb / MEMORY_MB_PER_READER), READERS_MIN, READERS_MAX),
        .compactions = within(min_u64(quarter, memory_mb / MEMORY_MB_PER_COMPACTION),
                              COMPACTIONS_MIN, COMPACTIONS_MAX)};
    if (config->pollers != 0) { threads.pollers = (uint32_t)config->pollers; }
    if (config->read_threads != 0) { threads.readers = (uint32_t)config->read_threads; }
    if (config->read_offload == NODE_CONFIG_AUTO ? cores >= OFFLOAD_CORES_MIN
                                                 : config->read_offload == NODE_CONFIG_ON) {
        threads.cache_readers = within(quarter, CACHE_READERS_MIN, CACHE_READERS_MAX);
    }
    return threads;
}
