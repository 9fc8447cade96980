// SPDX-License-Identifier: Apache-2.0
// Eight bytes a key, open addressing, at most half full: an import of a hundred million rows can
// still say how many keys it repeated. The parts grow one by one: a single table would stop the
// import for a second at eight million keys, and ever longer after that.
#include "api/toolkit/formats/keyset.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

enum { KEYSET_CAPACITY_MIN = 8, KEYSET_SEED = 1, KEYSET_PARTS = 256, KEYSET_PART_SHIFT = 56 };

struct keyset_part {
    uint64_t *slots;
    size_t capacity;  // 0, or a power of two
    size_t count;
};

void keyset_init(struct keyset *self) {
    *self = (struct keyset){.parts = mem_alloc_array(KEYSET_PARTS, sizeof(*self->parts))};
}

void keyset_deinit(struct keyset *self) {
    for (size_t i = 0; self->parts != NULL && i < KEYSET_PARTS; i++) {
        mem_free(self->parts[i].slots);
    }
    mem_free(self->parts);
    *self = (struct keyset){0};
}

void keyset_clear(struct keyset *self) {
    keyset_deinit(self);
    keyset_init(self);
}

static uint64_t hash_of(struct slice key) {
    const uint64_t hash = hash64(key, KEYSET_SEED);
    return hash == 0 ? 1 : hash;
}

// Returns the slot that holds the hash, or the free one where it belongs.
static size_t place_of(const uint64_t *slots, size_t capacity, uint64_t hash) {
    size_t at = hash & (capacity - 1);
    while (slots[at] != 0 && slots[at] != hash) {
        at = (at + 1) & (capacity - 1);
    }
    return at;
}

static bool insert(uint64_t *slots, size_t capacity, uint64_t hash) {
    const size_t at = place_of(slots, capacity, hash);
    const bool is_new = slots[at] == 0;
    slots[at] = hash;
    return is_new;
}

bool keyset_has(const struct keyset *self, struct slice key) {
    const uint64_t hash = hash_of(key);
    const struct keyset_part *part = &self->parts[hash >> KEYSET_PART_SHIFT];
    return part->count > 0 && part->slots[place_of(part->slots, part->capacity, hash)] != 0;
}

static void grow(struct keyset_part *self) {
    size_t capacity = self->capacity > 0 ? 2 * self->capacity : KEYSET_CAPACITY_MIN;
    uint64_t *slots = mem_alloc_array(capacity, sizeof(*slots));
    for (size_t i = 0; i < self->capacity; i++) {
        if (self->slots[i] != 0) { (void)insert(slots, capacity, self->slots[i]); }
    }
    mem_free(self->slots);
    self->slots = slots;
    self->capacity = capacity;
}

bool keyset_add(struct keyset *self, struct slice key) {
    const uint64_t hash = hash_of(key);
    struct keyset_part *part = &self->parts[hash >> KEYSET_PART_SHIFT];
    if (2 * (part->count + 1) > part->capacity) { grow(part); }
    bool is_new = insert(part->slots, part->capacity, hash);
    part->count += is_new ? 1 : 0;
    self->count += is_new ? 1 : 0;
    return is_new;
}
