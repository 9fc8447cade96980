// SPDX-License-Identifier: Apache-2.0
// Keeps an upper bound on the stored keys of each busy window. A random id, or one from a wrong
// clock, falls into another window and so does not affect the bound of the current one.
//
// A window takes its slot before it seeks. A concurrent write is therefore either visible to the
// seek, or reported to the slot afterwards.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "storage/engine/write_buffer_internal.h"

#include <pthread.h>
#include <string.h>

// A lookup adds a credit to its window, or takes one from another window that has its slot.
enum { SLOT_COUNT = 4096, CREDITS_TO_SEEK = 8, CREDITS_MAX = 32 };

struct slot {
    uint64_t ticket;                    // changes when another window takes the slot
    uint8_t bound[ID_BOUNDS_KEY_SIZE];  // starts with the window
    uint8_t credits;
    bool sought;
    bool known;
};

struct id_bounds {
    struct engine *store;
    pthread_mutex_t mutex;  // guards the rest
    uint64_t last_ticket;
    uint64_t cleared_ticket;  // slots with tickets up to this one are free
    struct slot slots[SLOT_COUNT];
};

struct id_bounds *id_bounds_create(struct engine *store) {
    struct id_bounds *self = mem_alloc(sizeof(*self));
    self->store = store;
    self->mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    return self;
}

void id_bounds_destroy(struct id_bounds *self) {
    (void)pthread_mutex_destroy(&self->mutex);
    mem_free(self);
}

static void lock(struct id_bounds *self) {
    const int rc = pthread_mutex_lock(&self->mutex);
    ASSERT(rc == 0);
}

static void unlock(struct id_bounds *self) {
    const int rc = pthread_mutex_unlock(&self->mutex);
    ASSERT(rc == 0);
}

static bool same_window(const uint8_t *a, const uint8_t *b) {
    return memcmp(a, b, ID_BOUNDS_WINDOW_SIZE) == 0;
}

static struct slot *slot_of(struct id_bounds *self, const uint8_t *key) {
    return &self->slots[hash64(slice_make(key, ID_BOUNDS_WINDOW_SIZE), 0) % SLOT_COUNT];
}

static bool is_above(const struct slot *slot, const uint8_t *key) {
    return same_window(key, slot->bound) && memcmp(key, slot->bound, ID_BOUNDS_KEY_SIZE) > 0;
}

static void raise_bound(struct slot *slot, const uint8_t *key) {
    if (is_above(slot, key)) { memcpy(slot->bound, key, ID_BOUNDS_KEY_SIZE); }
}

// Returns whether the key's window has just become busy enough for a seek.
static bool count_lookup(struct id_bounds *self, struct slot *slot, const uint8_t *key) {
    if (slot->ticket <= self->cleared_ticket || slot->credits == 0) {
        *slot = (struct slot){.ticket = ++self->last_ticket};
        memcpy(slot->bound, key, ID_BOUNDS_WINDOW_SIZE);
    }
    if (!same_window(key, slot->bound)) {
        slot->credits--;
        return false;
    }
    if (slot->credits < CREDITS_MAX) { slot->credits++; }
    if (slot->sought || slot->credits < CREDITS_TO_SEEK) { return false; }
    slot->sought = true;
    return true;
}

// Finds the last stored key up to the end of the window. Truncating it, or padding it with zeros,
// keeps it at or above all earlier keys of the usual size.
static enum status seek_last(struct engine *store, const uint8_t *key, enum engine_reach reach,
                             uint8_t out[ID_BOUNDS_KEY_SIZE]) {
    memset(out, UINT8_MAX, ID_BOUNDS_KEY_SIZE);
    memcpy(out, key, ID_BOUNDS_WINDOW_SIZE);
    struct engine_cursor *cursor = engine_cursor_create(store, ENGINE_LOCAL);
    uint64_t steps = ENGINE_SKIPS_MAX;
    engine_cursor_limit(cursor, ENGINE_SKIPS_MAX, &steps);
    engine_cursor_reach(cursor, reach);
    engine_cursor_seek_for_prev(cursor, slice_make(out, ID_BOUNDS_KEY_SIZE));
    const struct slice last = engine_cursor_valid(cursor) ? engine_cursor_key(cursor) : SLICE_EMPTY;
    for (size_t i = 0; i < ID_BOUNDS_KEY_SIZE; i++) {
        out[i] = i < last.size ? last.data[i] : 0;
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return st;
}

// After a cache miss, the job that repeats the lookup seeks again.
static enum status learn_bound(struct id_bounds *self, const uint8_t *key, uint64_t ticket,
                               enum engine_reach reach) {
    uint8_t last[ID_BOUNDS_KEY_SIZE];
    const enum status st = seek_last(self->store, key, reach, last);
    const bool missed = st == STATUS_NOT_CACHED && reach == ENGINE_REACH_CACHE;
    struct slot *slot = slot_of(self, key);
    lock(self);
    if (slot->ticket == ticket) {
        if (st == STATUS_OK) { raise_bound(slot, last); }
        slot->known = st == STATUS_OK;
        slot->sought = !missed;
    }
    unlock(self);
    return missed ? STATUS_NOT_CACHED : STATUS_OK;
}

enum status id_bounds_check(struct id_bounds *self, struct slice key, enum engine_reach reach) {
    if (key.size != ID_BOUNDS_KEY_SIZE) { return STATUS_OK; }
    struct slot *slot = slot_of(self, key.data);
    lock(self);
    const bool busy = count_lookup(self, slot, key.data);
    const bool excluded = slot->known && is_above(slot, key.data);
    const uint64_t ticket = slot->ticket;
    unlock(self);
    if (busy) { return learn_bound(self, key.data, ticket, reach); }
    return excluded ? STATUS_NOT_FOUND : STATUS_OK;
}

static void report(struct id_bounds *self, const uint8_t *key) {
    struct slot *slot = slot_of(self, key);
    lock(self);
    raise_bound(slot, key);
    unlock(self);
}

// Only the last key of each window takes the mutex.
void id_bounds_raise(struct id_bounds *self, const struct write_table *table) {
    const uint8_t *last = NULL;
    for (const struct write_entry *entry = write_table_seek(table, ENGINE_LOCAL, SLICE_EMPTY);
         entry != NULL; entry = write_entry_next(entry)) {
        const struct slice key = write_entry_key(entry);
        if (key.size != ID_BOUNDS_KEY_SIZE) { continue; }
        if (last != NULL && !same_window(last, key.data)) { report(self, last); }
        last = key.data;
    }
    if (last != NULL) { report(self, last); }
}

void id_bounds_clear(struct id_bounds *self) {
    lock(self);
    self->cleared_ticket = self->last_ticket;
    unlock(self);
}
