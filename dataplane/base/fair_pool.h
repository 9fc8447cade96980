// SPDX-License-Identifier: Apache-2.0
// fair_pool.h - admission to a node-wide resource that no owner may exhaust for the others.
// Invariants: one owner can use the whole capacity. A full pool still admits owners that hold less
//             than 1/64 of it, up to 9/8 of the capacity. Each privileged owner also has a reserve.
//             An empty pool admits any amount. No owner counts for more than the capacity.
// Ownership:  the caller owns the struct, zeroed except for its capacity.
// Thread:     confined to its owner.
// See:        docs/reference/limits.md "Shared pools"; tests/unit/dataplane/base/fair_pool_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

// An owner is any number, such as a keyspace id or the hash of a user name. Two are privileged.
#define FAIR_OWNER_ROOT   (UINT64_MAX - 1)  // root's reads and writes
#define FAIR_OWNER_SYSTEM UINT64_MAX        // administration, and the cluster's own work

struct fair_pool {
    uint64_t capacity;
    uint64_t used;  // read-only
    // Private.
    struct fair_holding *holdings;  // sorted by owner; none is empty
    uint32_t holding_count;
    uint32_t holding_capacity;
};

static inline bool fair_owner_is_privileged(uint64_t owner) {
    return owner >= FAIR_OWNER_ROOT;
}

// Returns the most that a pool of this capacity can hold if it is taken one unit at a time.
uint32_t fair_pool_slots(uint32_t capacity);
void fair_pool_deinit(struct fair_pool *self);

bool fair_pool_admits(const struct fair_pool *self, uint64_t owner, uint64_t amount);
// Charges the amount if the pool admits it.
bool fair_pool_take(struct fair_pool *self, uint64_t owner, uint64_t amount);
// Charges an amount that cannot be refused, such as the reply to a commit.
void fair_pool_charge(struct fair_pool *self, uint64_t owner, uint64_t amount);
void fair_pool_release(struct fair_pool *self, uint64_t owner, uint64_t amount);

uint64_t fair_pool_held(const struct fair_pool *self, uint64_t owner);
// Returns the most that any one owner holds; O(owners).
uint64_t fair_pool_held_max(const struct fair_pool *self);
