// SPDX-License-Identifier: Apache-2.0
// A sorted array. When it is too large its last key goes and becomes the horizon; when it is half
// empty, a reader fills it from the horizon on.
#include "txn/outbox/outbox_index.h"

#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"
#include "storage/engine/miss_cache.h"

#include <string.h>

enum { KEY_OVERHEAD = 32, STEPS_MAX = 4, READ_AHEAD = 32, VALUE_SIZE_MAX = 1 << 20 };

struct outbox_index {
    struct engine *engine;
    struct bytes *horizon;  // NULL = all records are listed
    struct bytes *end;
    struct bytes **keys;
    uint32_t count;
    uint32_t capacity;
    size_t size;
};

struct outbox_index *outbox_index_create(struct engine *engine, struct slice start,
                                         struct slice end) {
    struct outbox_index *self = mem_alloc(sizeof(*self));
    *self = (struct outbox_index){engine, .horizon = bytes_copy(start), .end = bytes_copy(end)};
    return self;
}

void outbox_index_destroy(struct outbox_index *self) {
    if (self == NULL) { return; }
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->keys[i]);
    }
    bytes_unref(self->horizon);
    bytes_unref(self->end);
    mem_free(self->keys);
    mem_free(self);
}

// Returns the place of the first key that is not below this one.
static uint32_t place_of(const struct outbox_index *self, struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, slice_compare(bytes_slice(self->keys[at]), key) < 0);
    return at;
}

static struct bytes *take_out(struct outbox_index *self, uint32_t at) {
    struct bytes *key = self->keys[at];
    self->count--;
    self->size -= key->size + KEY_OVERHEAD;
    memmove(self->keys + at, self->keys + at + 1, (self->count - at) * sizeof(*self->keys));
    return key;
}

static void set_horizon(struct outbox_index *self, struct bytes *horizon) {
    bytes_unref(self->horizon);
    self->horizon = horizon;
}

static void put_in(struct outbox_index *self, uint32_t at, struct slice key) {
    ARRAY_RESERVE(self->keys, self->count, self->capacity, 16);
    memmove(self->keys + at + 1, self->keys + at, (self->count - at) * sizeof(*self->keys));
    self->keys[at] = bytes_copy(key);
    self->count++;
    self->size += key.size + KEY_OVERHEAD;
    while (self->size > OUTBOX_INDEX_SIZE_MAX) {
        set_horizon(self, take_out(self, self->count - 1));
    }
}

static bool covers(const struct outbox_index *self, struct slice key) {
    return self->horizon == NULL || slice_compare(key, bytes_slice(self->horizon)) < 0;
}

void outbox_index_note(struct outbox_index *self, struct slice key, bool there) {
    if (!covers(self, key)) { return; }
    const uint32_t at = place_of(self, key);
    const bool listed = at < self->count && slice_equal(bytes_slice(self->keys[at]), key);
    if (there && !listed) { put_in(self, at, key); }
    if (!there && listed) { bytes_unref(take_out(self, at)); }
}

// --- Reading ---

static struct engine_cursor *cursor_at(const struct outbox_index *self, struct slice key,
                                       struct slice end) {
    struct engine_cursor *cursor = engine_cursor_create_below(self->engine, ENGINE_EFFECT, end);
    engine_cursor_seek(cursor, key);
    return cursor;
}

static bool stands_before(const struct engine_cursor *cursor, struct slice key) {
    return engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), key) < 0;
}

static struct bytes *successor(const struct bytes *key) {
    struct bytes *next = bytes_create(key->size + 1);
    memcpy(next->data, key->data, key->size);
    next->data[key->size] = 0;
    return next;
}

static enum status fill(struct outbox_index *self) {
    struct bytes *before = self->horizon;
    const uint32_t count = self->count;
    struct engine_cursor *cursor = cursor_at(self, bytes_slice(before), bytes_slice(self->end));
    self->horizon = NULL;
    while (self->horizon == NULL && stands_before(cursor, bytes_slice(self->end))) {
        put_in(self, self->count, engine_cursor_key(cursor));
        engine_cursor_next(cursor);
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    if (st != STATUS_OK && self->horizon == NULL) {
        set_horizon(self, self->count > count ? successor(self->keys[self->count - 1])
                                              : bytes_ref(before));
    }
    bytes_unref(before);
    return st == STATUS_NOT_CACHED ? STATUS_OK : st;  // the next reader continues
}

enum status outbox_reader_open(struct outbox_reader *self, struct outbox_index *index) {
    *self = (struct outbox_reader){.index = index, .end = bytes_slice(index->end)};
    buf_init(&self->value, VALUE_SIZE_MAX);
    return index->horizon != NULL && index->size < OUTBOX_INDEX_SIZE_MAX / 2 ? fill(index)
                                                                             : STATUS_OK;
}

void outbox_reader_close(struct outbox_reader *self) {
    if (self->cursor != NULL) { engine_cursor_destroy(self->cursor); }
    buf_deinit(&self->value);
}

enum status outbox_reader_find(struct outbox_reader *self, struct slice key) {
    const struct outbox_index *index = self->index;
    if (self->cursor == NULL) {
        const uint32_t at = place_of(index, key);
        if (at < index->count) {
            self->key = bytes_slice(index->keys[at]);
            return slice_compare(self->key, self->end) < 0 ? STATUS_OK : STATUS_NOT_FOUND;
        }
        if (covers(index, self->end)) { return STATUS_NOT_FOUND; }
        self->cursor =
            cursor_at(index, covers(index, key) ? bytes_slice(index->horizon) : key, self->end);
    }
    // A few steps cost less than a seek.
    for (uint32_t i = 0; i < STEPS_MAX && stands_before(self->cursor, key); i++) {
        engine_cursor_next(self->cursor);
    }
    if (stands_before(self->cursor, key)) { engine_cursor_seek(self->cursor, key); }
    if (stands_before(self->cursor, self->end)) {
        self->key = engine_cursor_key(self->cursor);
        return STATUS_OK;
    }
    const enum status st = engine_cursor_status(self->cursor);
    return st == STATUS_OK ? STATUS_NOT_FOUND : st;
}

// Keeps a walk from waiting for its misses one by one.
static void read_ahead(const struct outbox_reader *self) {
    const struct outbox_index *index = self->index;
    const uint32_t first = place_of(index, self->key) + 1;
    for (uint32_t at = first; at < index->count && at < first + READ_AHEAD; at++) {
        miss_cache_prefetch(miss_cache_of(index->engine), ENGINE_EFFECT,
                            bytes_slice(index->keys[at]));
    }
}

enum status outbox_reader_value(struct outbox_reader *self, struct slice *out) {
    if (self->cursor != NULL) {
        *out = engine_cursor_value(self->cursor);
        return STATUS_OK;
    }
    const enum status st = engine_get(self->index->engine, ENGINE_EFFECT, self->key, &self->value);
    if (st == STATUS_NOT_CACHED && !self->is_single) { read_ahead(self); }
    *out = buf_slice(&self->value);
    return st == STATUS_NOT_FOUND ? STATUS_CORRUPT : st;
}
