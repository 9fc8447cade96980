// SPDX-License-Identifier: Apache-2.0
// memory_shares.h - how a node divides limits.memory_mb among the owners of its memory.
// Invariants: the shares add up to less than the limit. An owner that holds nothing accepts one
//             item of any legal size, so that no limit makes a request impossible.
// Ownership:  nothing is allocated. Each owner enforces its share.
// Thread:     any.
// See:        docs/how-to/hardware.md "Memory"
#pragma once

#include <assert.h>
#include <stdint.h>

// The owner, its label in the metrics, and its MiB out of MEMORY_TABLE_MB.
#define MEMORY_SHARES(X)                \
    X(BASE, "base", 60)                 \
    X(BLOCK_CACHE, "block_cache", 64)   \
    X(MEMTABLES, "memtables", 92)       \
    X(LOG_INDEX, "log_index", 16)       \
    X(LOG_CACHE, "log_cache", 8)        \
    X(LOG_WRITES, "log_writes", 24)     \
    X(PROPOSALS, "proposals", 32)       \
    X(PEERS, "peers", 20)               \
    X(SNAPSHOTS, "snapshots", 12)       \
    X(OUTBOX, "outbox", 12)             \
    X(CHANGES, "changes", 12)           \
    X(HOMES, "homes", 8)                \
    X(REQUESTS, "requests", 24)         \
    X(REPLIES, "replies", 24)           \
    X(WAITING, "waiting", 19)           \
    X(TRANSACTIONS, "transactions", 32) \
    X(COLLECTIONS, "collections", 24)   \
    X(LOCKS, "locks", 20)               \
    X(WATCHES, "watches", 8)

// Shares stop growing at the maximum, because a high limit may be shared with other processes.
enum {
    MEMORY_TABLE_MB = 512,
    MEMORY_SCALE_MB_MIN = 128,
    MEMORY_SCALE_MB_MAX = 2048,
    MEMORY_POOL_MB_MAX = 256
};

#define MEMORY_ENUM(owner, name, mb) MEMORY_##owner,
#define MEMORY_NAME(owner, name, mb) name,
#define MEMORY_MB(owner, name, mb)   mb,
#define MEMORY_PART(owner, name, mb) char part_##owner[mb];

enum memory_owner { MEMORY_SHARES(MEMORY_ENUM) MEMORY_OWNER_COUNT };

static_assert(sizeof(struct {MEMORY_SHARES(MEMORY_PART)}) < MEMORY_TABLE_MB, "the shares fit");

static inline const char *memory_owner_name(enum memory_owner owner) {
    static const char *const names[] = {MEMORY_SHARES(MEMORY_NAME)};
    return names[owner];
}

// Returns the owner's share in bytes. A limit of 0 means that there is none.
static inline uint64_t memory_share(enum memory_owner owner, uint64_t limit_mb) {
    static const uint64_t shares_mb[] = {MEMORY_SHARES(MEMORY_MB)};
    // The pools of clients fit the largest transaction at any limit, and keep growing for longer.
    if (owner >= MEMORY_REQUESTS && owner <= MEMORY_WATCHES) {
        if (limit_mb == 0 || shares_mb[owner] * limit_mb / MEMORY_TABLE_MB >= MEMORY_POOL_MB_MAX) {
            return (uint64_t)MEMORY_POOL_MB_MAX << 20;
        }
        if (limit_mb < MEMORY_TABLE_MB) { limit_mb = MEMORY_TABLE_MB; }
        return (shares_mb[owner] << 20) * limit_mb / MEMORY_TABLE_MB;
    }
    if (limit_mb == 0 || limit_mb > MEMORY_SCALE_MB_MAX) { limit_mb = MEMORY_SCALE_MB_MAX; }
    if (limit_mb < MEMORY_SCALE_MB_MIN) { limit_mb = MEMORY_SCALE_MB_MIN; }
    return (shares_mb[owner] << 20) * limit_mb / MEMORY_TABLE_MB;
}
