// SPDX-License-Identifier: Apache-2.0
// shard_cost.h - what a commit costs its leader, in bytes. Bulk clients size their commits by it.
// See:        docs/internals/protocols/admission.md
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
    SHARD_COMMIT_COST = 3 << 10,
    SHARD_ROW_COST = 512,
    SHARD_BULK_COST = 64 << 10,  // a commit of this cost has separate turns
    SHARD_QUANTUM = 192 << 10,   // of a keyspace per log sync, on a fast disk
};

static inline uint64_t shard_commit_cost(size_t size, uint32_t mutation_count) {
    return SHARD_COMMIT_COST + size + (uint64_t)mutation_count * SHARD_ROW_COST;
}
