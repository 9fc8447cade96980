// SPDX-License-Identifier: Apache-2.0
// Separate chaining, with at least one bucket per item. A table exists only while it has items.
#include "dataplane/base/tables.h"

#include <string.h>

enum { BUCKETS_MIN = 16 };

struct table {
    struct table_handle **buckets;
    uint32_t mask;
    uint32_t count;
    size_t offset;  // of the handle in an item
    void *first;
    void *last;
};

static struct table_handle *handle_of(const struct table *self, void *item) {
    return (void *)((char *)item + self->offset);
}

// Most keys are IDs of one or two words.
static inline uint32_t hash_of(const void *key, size_t size) {
    uint64_t words[2];
    if (size == sizeof(words[0])) {
        memcpy(words, key, sizeof(words[0]));
        return (uint32_t)hash64_u64(words[0]);
    }
    if (size != sizeof(words)) { return (uint32_t)hash64(slice_make(key, size), 0); }
    memcpy(words, key, sizeof(words));
    return (uint32_t)hash64_u64(hash64_u64(words[0]) ^ words[1]);
}

// The compiler inlines comparisons of a constant size.
static bool has_key(const struct table_handle *handle, const void *key, size_t size) {
    enum { WORD = sizeof(uint64_t), PAIR = 2 * WORD };
    if (handle->keylen != size) { return false; }
    if (size == WORD) { return memcmp(handle->key, key, WORD) == 0; }
    if (size == PAIR) { return memcmp(handle->key, key, PAIR) == 0; }
    return size == 0 || memcmp(handle->key, key, size) == 0;
}

static void chain(struct table *self, struct table_handle *handle) {
    struct table_handle **bucket = &self->buckets[handle->hash & self->mask];
    LL_PREPEND2(*bucket, handle, chain);
}

static void resize(struct table *self, uint32_t count) {
    ASSERT(count > self->count);
    mem_free(self->buckets);
    self->buckets = mem_alloc_array(count, sizeof(struct table_handle *));
    self->mask = count - 1;
    for (void *item = self->first; item != NULL; item = handle_of(self, item)->next) {
        chain(self, handle_of(self, item));
    }
}

void *table__find(const struct table_handle *first, const void *key, size_t size) {
    if (first == NULL) { return NULL; }
    const struct table *self = first->table;
    const uint32_t hash = hash_of(key, size);
    for (struct table_handle *it = self->buckets[hash & self->mask]; it != NULL; it = it->chain) {
        if (it->hash == hash && has_key(it, key, size)) { return (char *)it - self->offset; }
    }
    return NULL;
}

void *table__add(struct table_handle *first, void *item, struct table_handle *handle,
                 const void *key, size_t size) {
    ASSERT(size <= UINT32_MAX);
    struct table *self = first != NULL ? first->table : mem_alloc(sizeof(*self));
    if (first == NULL) {
        self->offset = (size_t)((char *)handle - (char *)item);
        resize(self, BUCKETS_MIN);
    } else if (self->count > self->mask) {
        resize(self, 2 * self->count);
    }
    *handle = (struct table_handle){.prev = self->last,
                                    .table = self,
                                    .key = key,
                                    .keylen = (uint32_t)size,
                                    .hash = hash_of(key, size)};
    chain(self, handle);
    *(self->last != NULL ? &handle_of(self, self->last)->next : &self->first) = item;
    self->last = item;
    self->count++;
    return self->first;
}

void *table__remove(struct table_handle *handle) {
    struct table *self = handle->table;
    if (--self->count == 0) { return table__clear(handle); }
    LL_DELETE2(self->buckets[handle->hash & self->mask], handle, chain);
    *(handle->prev != NULL ? &handle_of(self, handle->prev)->next : &self->first) = handle->next;
    *(handle->next != NULL ? &handle_of(self, handle->next)->prev : &self->last) = handle->prev;
    return self->first;
}

void *table__clear(struct table_handle *first) {
    if (first == NULL) { return NULL; }
    mem_free(first->table->buckets);
    mem_free(first->table);
    return NULL;
}

uint32_t table__count(const struct table_handle *first) {
    return first != NULL ? first->table->count : 0;
}
