// SPDX-License-Identifier: Apache-2.0
// Fixed quotas would need settings, and would waste capacity when a node has one client. Headroom
// above the capacity needs none, and nothing has to be taken back from the owner that filled it.
#include "dataplane/base/fair_pool.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

enum { LIGHT_DIVISOR = 64, HEADROOM_DIVISOR = 8, RESERVE_DIVISOR = 32, RESERVE_MIN = 4 };

struct fair_holding {
    uint64_t owner;
    uint64_t amount;
};

static uint64_t with_headroom(uint64_t capacity) {
    return capacity + (capacity + HEADROOM_DIVISOR - 1) / HEADROOM_DIVISOR;
}

static uint64_t reserve_of(uint64_t capacity) {
    return max_u64(capacity / RESERVE_DIVISOR, RESERVE_MIN);
}

uint32_t fair_pool_slots(uint32_t capacity) {
    return (uint32_t)(with_headroom(capacity) + 2 * reserve_of(capacity));
}

void fair_pool_deinit(struct fair_pool *self) {
    mem_free(self->holdings);
    *self = (struct fair_pool){.capacity = self->capacity};
}

// Sets *out_index to where the owner's holding is, or belongs.
static bool find(const struct fair_pool *self, uint64_t owner, uint32_t *out_index) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->holding_count, self->holdings[at].owner < owner);
    *out_index = at;
    return at < self->holding_count && self->holdings[at].owner == owner;
}

uint64_t fair_pool_held(const struct fair_pool *self, uint64_t owner) {
    uint32_t at = 0;
    return find(self, owner, &at) ? self->holdings[at].amount : 0;
}

uint64_t fair_pool_held_max(const struct fair_pool *self) {
    uint64_t most = 0;
    for (uint32_t i = 0; i < self->holding_count; i++) {
        most = max_u64(most, self->holdings[i].amount);
    }
    return most;
}

// Charges that cannot be refused can take an owner past the capacity.
static uint64_t overdraft(const struct fair_pool *self) {
    return max_u64(fair_pool_held_max(self), self->capacity) - self->capacity;
}

bool fair_pool_admits(const struct fair_pool *self, uint64_t owner, uint64_t amount) {
    if (self->used + amount <= self->capacity || self->used == 0) { return true; }
    const uint64_t held = fair_pool_held(self, owner);
    if (fair_owner_is_privileged(owner)) { return held < reserve_of(self->capacity); }
    const bool is_light = held * LIGHT_DIVISOR < self->capacity;
    return is_light && self->used - overdraft(self) + amount <= with_headroom(self->capacity);
}

bool fair_pool_take(struct fair_pool *self, uint64_t owner, uint64_t amount) {
    if (!fair_pool_admits(self, owner, amount)) { return false; }
    fair_pool_charge(self, owner, amount);
    return true;
}

void fair_pool_charge(struct fair_pool *self, uint64_t owner, uint64_t amount) {
    if (amount == 0) { return; }
    uint32_t at = 0;
    if (!find(self, owner, &at)) {
        ARRAY_RESERVE(self->holdings, self->holding_count, self->holding_capacity, 4);
        for (uint32_t i = self->holding_count++; i > at; i--) {
            self->holdings[i] = self->holdings[i - 1];
        }
        self->holdings[at] = (struct fair_holding){.owner = owner};
    }
    self->holdings[at].amount += amount;
    self->used += amount;
}

void fair_pool_release(struct fair_pool *self, uint64_t owner, uint64_t amount) {
    if (amount == 0) { return; }
    uint32_t at = 0;
    const bool found = find(self, owner, &at);
    ASSERT(found);
    ASSERT(self->holdings[at].amount >= amount);
    self->holdings[at].amount -= amount;
    self->used -= amount;
    if (self->holdings[at].amount > 0) { return; }
    for (self->holding_count--; at < self->holding_count; at++) {
        self->holdings[at] = self->holdings[at + 1];
    }
}
