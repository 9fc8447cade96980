// SPDX-License-Identifier: Apache-2.0
// A sorted array of runs, each a gap buffer of slots, so an entry costs neither an allocation nor a
// pointer. The gap is normally at the end. Recovery moves it, when it meets entries that were
// copied forward after their successors were written.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"
#include "storage/seglog/seglog_internal.h"

#include <string.h>

enum { PREFIX_SIZE = 9 };

// The keys of one shard and kind.
struct seglog_run {
    uint64_t shard;
    uint32_t kind;
    uint32_t count;
    uint32_t gap;  // the unused slots follow this many used ones
    uint32_t capacity;
    struct seglog_slot *slots;
};

struct seglog_key seglog_key_parse(struct slice bytes) {
    const bool is_entry = bytes.size == SEGLOG_KEY_SIZE_MAX;
    ASSERT(is_entry || bytes.size == PREFIX_SIZE);
    return (struct seglog_key){codec_load_be64(bytes.data), 2U * bytes.data[8] + is_entry,
                               is_entry ? codec_load_be64(bytes.data + PREFIX_SIZE) : 0};
}

struct slice seglog_key_format(struct seglog_key key, uint8_t out[SEGLOG_KEY_SIZE_MAX]) {
    codec_store_be64(out, key.shard);
    codec_store_be64(out + PREFIX_SIZE, key.index);
    out[8] = (uint8_t)(key.kind / 2);
    return slice_make(out, seglog_key_is_entry(key) ? SEGLOG_KEY_SIZE_MAX : PREFIX_SIZE);
}

struct seglog_key seglog_key_next(struct seglog_key key) {
    if (key.index == UINT64_MAX) { return (struct seglog_key){key.shard, key.kind + 1, 0}; }
    key.index++;
    return key;
}

static int compare(const struct seglog_run *run, struct seglog_key key) {
    if (run->shard != key.shard) { return run->shard < key.shard ? -1 : 1; }
    return (int)run->kind - (int)key.kind;
}

static uint32_t find_run(const struct seglog_index *self, struct seglog_key key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, compare(&self->runs[at], key) < 0);
    return at;
}

static struct seglog_slot *slot_at(const struct seglog_run *run, uint32_t at) {
    return &run->slots[at < run->gap ? at : at + run->capacity - run->count];
}

// Returns the run's first slot at or after the key.
static uint32_t find_slot(const struct seglog_run *run, struct seglog_key key) {
    const int order = compare(run, key);
    if (order > 0 || run->count == 0) { return 0; }
    if (order < 0 || slot_at(run, run->count - 1)->index < key.index) { return run->count; }
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, run->count, slot_at(run, at)->index < key.index);
    return at;
}

static void move_gap(struct seglog_run *run, uint32_t to) {
    struct seglog_slot *slots = run->slots;
    const uint32_t unused = run->capacity - run->count;
    if (to < run->gap) {
        memmove(slots + to + unused, slots + to, (run->gap - to) * sizeof(*slots));
    } else if (to > run->gap) {
        memmove(slots + run->gap, slots + run->gap + unused, (to - run->gap) * sizeof(*slots));
    }
    run->gap = to;
}

// Leaves the run space to grow by a quarter.
static void resize(struct seglog_index *self, struct seglog_run *run) {
    move_gap(run, run->count);
    self->size -= run->capacity * sizeof(*run->slots);
    run->capacity = run->count + run->count / 4 + 1;
    run->slots = mem_realloc(run->slots, run->capacity * sizeof(*run->slots));
    self->size += run->capacity * sizeof(*run->slots);
}

static struct seglog_run *ensure_run(struct seglog_index *self, struct seglog_key key) {
    const uint32_t at = find_run(self, key);
    if (at == self->count || compare(&self->runs[at], key) != 0) {
        ARRAY_RESERVE(self->runs, self->count, self->capacity, 16);
        memmove(self->runs + at + 1, self->runs + at, (self->count++ - at) * sizeof(*self->runs));
        self->runs[at] = (struct seglog_run){.shard = key.shard, .kind = key.kind};
    }
    return &self->runs[at];
}

void seglog_index_put(struct seglog_index *self, struct seglog_key key, struct seglog_slot slot) {
    ASSERT(slot.index == key.index);
    struct seglog_run *run = ensure_run(self, key);
    const uint32_t at = find_slot(run, key);
    if (at < run->count && slot_at(run, at)->index == key.index) {
        self->dropped(self->ctx, slot_at(run, at));
    } else {
        if (run->count == run->capacity) { resize(self, run); }
        move_gap(run, at);
        run->gap++;
        run->count++;
    }
    *slot_at(run, at) = slot;
}

static void remove_slots(struct seglog_index *self, struct seglog_run *run, uint32_t low,
                         uint32_t high) {
    if (low >= high) { return; }
    for (uint32_t i = low; i < high; i++) {
        self->dropped(self->ctx, slot_at(run, i));
    }
    move_gap(run, high);
    run->gap = low;
    run->count -= high - low;
    if (run->count < run->capacity / 2) { resize(self, run); }
}

void seglog_index_remove(struct seglog_index *self, struct seglog_key start,
                         struct seglog_key end) {
    uint32_t at = find_run(self, start);
    while (at < self->count && compare(&self->runs[at], end) <= 0) {
        struct seglog_run *run = &self->runs[at];
        remove_slots(self, run, find_slot(run, start), find_slot(run, end));
        if (run->count > 0) {
            at++;
            continue;
        }
        self->size -= run->capacity * sizeof(*run->slots);
        mem_free(run->slots);
        memmove(run, run + 1, (--self->count - at) * sizeof(*run));
    }
}

const struct seglog_slot *seglog_index_seek(const struct seglog_index *self, struct seglog_key *key,
                                            uint32_t segment_end) {
    for (uint32_t at = find_run(self, *key); at < self->count; at++) {
        const struct seglog_run *run = &self->runs[at];
        for (uint32_t i = find_slot(run, *key); i < run->count; i++) {
            const struct seglog_slot *slot = slot_at(run, i);
            if (slot->segment >= segment_end) { continue; }
            *key = (struct seglog_key){run->shard, run->kind, slot->index};
            return slot;
        }
    }
    return NULL;
}

void seglog_index_clear(struct seglog_index *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        mem_free(self->runs[i].slots);
    }
    mem_free(self->runs);
    *self = (struct seglog_index){.dropped = self->dropped, .ctx = self->ctx};
}
