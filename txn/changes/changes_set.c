// SPDX-License-Identifier: Apache-2.0
// A sorted array of small sorted chunks. Most writes arrive in order, and cost one comparison.
#include "txn/changes/changes_set.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"

#include <string.h>

enum { CHUNK_CAPACITY = 126, ITEM_OVERHEAD = 40 };

struct changes_chunk {
    uint32_t count;
    struct command_place *items[CHUNK_CAPACITY];
};

static struct command_place *copy_place(struct command_place place) {
    struct command_place *copy = mem_alloc(sizeof(*copy) + place.key.size);
    *copy = (struct command_place){place.ts, slice_make(copy + 1, place.key.size)};
    if (place.key.size > 0) { memcpy(copy + 1, place.key.data, place.key.size); }
    return copy;
}

void changes_place_assign(struct command_place **field, struct command_place place) {
    struct command_place *copy = copy_place(place);
    mem_free(*field);
    *field = copy;
}

static void resize(struct changes_set *self, size_t size) {
    if (self->total != NULL) { *self->total += size - self->size; }
    self->size = size;
}

// --- Lookups ---

static struct command_place last_of(const struct changes_chunk *chunk) {
    return *chunk->items[chunk->count - 1];
}

struct command_place changes_set_first(const struct changes_set *self) {
    ASSERT(self->count > 0);
    return *self->chunks[0]->items[0];
}

struct command_place changes_set_last(const struct changes_set *self) {
    ASSERT(self->count > 0);
    return last_of(self->chunks[self->chunk_count - 1]);
}

// Finds the first position at or after `place`.
static struct changes_iterator seek(const struct changes_set *self, struct command_place place) {
    struct changes_iterator it = {self, self->chunk_count, 0};
    if (self->count == 0 || command_place_compare(changes_set_last(self), place) < 0) { return it; }
    ARRAY_LOWER_BOUND(it.chunk, self->chunk_count,
                      command_place_compare(last_of(self->chunks[it.chunk]), place) < 0);
    const struct changes_chunk *chunk = self->chunks[it.chunk];
    ARRAY_LOWER_BOUND(it.index, chunk->count,
                      command_place_compare(*chunk->items[it.index], place) < 0);
    return it;
}

static bool is_at(const struct changes_iterator *it, struct command_place place) {
    const struct command_place *found = changes_iterator_get(it);
    return found != NULL && command_place_compare(*found, place) == 0;
}

struct changes_iterator changes_set_after(const struct changes_set *self,
                                          struct command_place place) {
    struct changes_iterator it = seek(self, place);
    if (is_at(&it, place)) { changes_iterator_next(&it); }
    return it;
}

const struct command_place *changes_iterator_get(const struct changes_iterator *self) {
    if (self->set == NULL || self->chunk == self->set->chunk_count) { return NULL; }
    return self->set->chunks[self->chunk]->items[self->index];
}

void changes_iterator_next(struct changes_iterator *self) {
    if (++self->index < self->set->chunks[self->chunk]->count) { return; }
    self->chunk++;
    self->index = 0;
}

// --- Updates ---

static struct changes_chunk *insert_chunk(struct changes_set *self, uint32_t at) {
    ARRAY_RESERVE(self->chunks, self->chunk_count, self->chunk_capacity, 4);
    memmove(self->chunks + at + 1, self->chunks + at, (self->chunk_count++ - at) * sizeof(void *));
    self->chunks[at] = mem_alloc(sizeof(struct changes_chunk));
    return self->chunks[at];
}

// Returns the same point in the order, in a chunk that has a free slot.
static struct changes_iterator reserve(struct changes_set *self, struct changes_iterator it) {
    if (it.chunk == self->chunk_count) {
        if (it.chunk == 0 || self->chunks[it.chunk - 1]->count == CHUNK_CAPACITY) {
            (void)insert_chunk(self, it.chunk);
            return it;
        }
        return (struct changes_iterator){self, it.chunk - 1, self->chunks[it.chunk - 1]->count};
    }
    struct changes_chunk *left = self->chunks[it.chunk];
    if (left->count < CHUNK_CAPACITY) { return it; }
    struct changes_chunk *right = insert_chunk(self, it.chunk + 1);
    left->count = right->count = CHUNK_CAPACITY / 2;
    memcpy(right->items, left->items + left->count, right->count * sizeof(void *));
    if (it.index <= left->count) { return it; }
    return (struct changes_iterator){self, it.chunk + 1, it.index - left->count};
}

static void insert(struct changes_set *self, struct changes_iterator it,
                   struct command_place *item) {
    it = reserve(self, it);
    struct changes_chunk *chunk = self->chunks[it.chunk];
    struct command_place **slot = chunk->items + it.index;
    memmove(slot + 1, slot, (chunk->count++ - it.index) * sizeof(void *));
    *slot = item;
    self->count++;
    resize(self, self->size + ITEM_OVERHEAD + item->key.size);
}

void changes_set_add(struct changes_set *self, struct command_place place) {
    const struct changes_iterator it = seek(self, place);
    if (!is_at(&it, place)) { insert(self, it, copy_place(place)); }
}

static void drop(struct changes_set *self, uint32_t at, uint32_t index) {
    struct changes_chunk *chunk = self->chunks[at];
    struct command_place **slot = chunk->items + index;
    self->count--;
    resize(self, self->size - ITEM_OVERHEAD - (*slot)->key.size);
    mem_free(*slot);
    memmove(slot, slot + 1, (--chunk->count - index) * sizeof(void *));
    if (chunk->count > 0) { return; }
    mem_free(chunk);
    memmove(self->chunks + at, self->chunks + at + 1, (--self->chunk_count - at) * sizeof(void *));
}

void changes_set_drop_first(struct changes_set *self) {
    ASSERT(self->count > 0);
    drop(self, 0, 0);
}

void changes_set_drop_last(struct changes_set *self) {
    ASSERT(self->count > 0);
    drop(self, self->chunk_count - 1, self->chunks[self->chunk_count - 1]->count - 1);
}

void changes_set_split(struct changes_set *self, struct slice key, struct changes_set *right) {
    const struct changes_set all = *self;
    resize(self, 0);
    *self = (struct changes_set){.total = self->total};
    for (uint32_t at = 0; at < all.chunk_count; at++) {
        for (uint32_t i = 0; i < all.chunks[at]->count; i++) {
            struct command_place *item = all.chunks[at]->items[i];
            struct changes_set *half = slice_compare(item->key, key) < 0 ? self : right;
            if (half != NULL) {
                insert(half, (struct changes_iterator){half, half->chunk_count, 0}, item);
            } else {
                mem_free(item);
            }
        }
        mem_free(all.chunks[at]);
    }
    mem_free(all.chunks);
}

void changes_set_clear(struct changes_set *self) {
    changes_set_split(self, SLICE_EMPTY, NULL);
}
