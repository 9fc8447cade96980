// SPDX-License-Identifier: Apache-2.0
// dispatch_parked.h - how often effects have failed, and until when they wait, by a hash of each.
// Invariants: takes 24 bytes a place; without room it forgets an effect that is due soon.
// Ownership:  owns its places.
// Thread:     the shard loop.
// See:        txn/dispatch/README.md
#pragma once

#include "txn/command/command_retry.h"

struct dispatch_failure {
    uint64_t until_ns;  // kept to about a millisecond, rounded up
    uint32_t tries;     // kept up to 1023, as are refusals
    uint32_t refusals;
    struct command_retry_counts counts;
    bool has_record;  // includes the state that the effect's record stores
};

// Zeroed at first, but for capacity_max.
struct dispatch_parked {
    struct dispatch_place *places;
    uint32_t capacity;
    uint32_t capacity_max;
    uint32_t count;
};

void dispatch_parked_clear(struct dispatch_parked *self);
// Returns zeros for an effect that is not there.
struct dispatch_failure dispatch_parked_get(const struct dispatch_parked *self, uint64_t hash);
void dispatch_parked_put(struct dispatch_parked *self, uint64_t hash,
                         struct dispatch_failure failure);
void dispatch_parked_remove(struct dispatch_parked *self, uint64_t hash);
uint64_t dispatch_parked_size(const struct dispatch_parked *self);
