// SPDX-License-Identifier: Apache-2.0
// Each half of a hash names a bucket of eight places, and an effect goes to the emptier one. The
// table doubles when it is half full.
#include "txn/dispatch/dispatch_parked.h"

#include "dataplane/base/mem.h"

enum {
    WAYS = 8,
    COUNT_BITS = 10,
    COUNT_MAX = (1 << COUNT_BITS) - 1,
    COUNTS = (1 << 2 * COUNT_BITS) - 1
};

struct dispatch_place {
    uint64_t hash : 63;
    uint64_t has_record : 1;
    uint64_t failure;  // until_ns, with tries and refusals in its low bits; 0 = the place is free
    struct command_retry_counts counts;
};

// Counts through the two buckets by turns.
static struct dispatch_place *place_at(const struct dispatch_parked *self, uint64_t hash,
                                       uint32_t i) {
    return &self->places[((hash >> (i % 2 * 32)) * WAYS + i / 2) & (self->capacity - 1)];
}

static struct dispatch_place *find(const struct dispatch_parked *self, uint64_t hash) {
    for (uint32_t i = 0; i < 2 * WAYS && self->count > 0; i++) {
        struct dispatch_place *place = place_at(self, hash, i);
        if (place->hash == (hash & INT64_MAX) && place->failure != 0) { return place; }
    }
    return NULL;
}

static void insert(struct dispatch_parked *self, struct dispatch_place item) {
    struct dispatch_place *soonest = place_at(self, item.hash, 0);
    for (uint32_t i = 1; i < 2 * WAYS && soonest->failure != 0; i++) {
        struct dispatch_place *place = place_at(self, item.hash, i);
        if (place->failure < soonest->failure) { soonest = place; }
    }
    self->count += soonest->failure == 0;
    *soonest = item;
}

static void grow(struct dispatch_parked *self) {
    const struct dispatch_parked old = *self;
    self->capacity = old.capacity == 0 ? WAYS : 2 * old.capacity;
    self->places = mem_alloc_array(self->capacity, sizeof(*self->places));
    self->count = 0;
    for (uint32_t i = 0; i < old.capacity; i++) {
        if (old.places[i].failure != 0) { insert(self, old.places[i]); }
    }
    mem_free(old.places);
}

void dispatch_parked_clear(struct dispatch_parked *self) {
    mem_free(self->places);
    *self = (struct dispatch_parked){.capacity_max = self->capacity_max};
}

struct dispatch_failure dispatch_parked_get(const struct dispatch_parked *self, uint64_t hash) {
    const struct dispatch_place *place = find(self, hash);
    if (place == NULL) { return (struct dispatch_failure){0}; }
    const uint64_t failure = place->failure;
    return (struct dispatch_failure){failure & ~(uint64_t)COUNTS, failure >> COUNT_BITS & COUNT_MAX,
                                     failure & COUNT_MAX, place->counts, place->has_record};
}

static uint64_t capped(uint32_t count) {
    return count < COUNT_MAX ? count : COUNT_MAX;
}

void dispatch_parked_put(struct dispatch_parked *self, uint64_t hash,
                         struct dispatch_failure failure) {
    dispatch_parked_remove(self, hash);
    if (2 * self->count >= self->capacity && self->capacity < self->capacity_max) { grow(self); }
    const uint64_t counts = capped(failure.tries) << COUNT_BITS | capped(failure.refusals);
    insert(self, (struct dispatch_place){hash & INT64_MAX, failure.has_record,
                                         (failure.until_ns | COUNTS) + 1 + counts, failure.counts});
}

void dispatch_parked_remove(struct dispatch_parked *self, uint64_t hash) {
    struct dispatch_place *place = find(self, hash);
    if (place == NULL) { return; }
    place->failure = 0;
    self->count--;
}

uint64_t dispatch_parked_size(const struct dispatch_parked *self) {
    return self->capacity * sizeof(*self->places);
}
