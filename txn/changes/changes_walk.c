// SPDX-License-Identifier: Apache-2.0
// Versions lie by key, so all keys of the range are visited. A heap keeps the earliest places:
// however many there are, each walk gets further in time.
#include "txn/changes/changes_walk.h"

#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc.h"

enum { STEPS_MAX = 8, SLICE_SIZE_MAX = 4 << 20 };

static struct bytes *bound_of(struct slice key) {
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    return bytes_copy(slice_make(encoded, mvcc_key_encode(key, HLC_MAX, encoded)));
}

struct changes_walk *changes_walk_create(const struct command_watch *request, struct hlc_ts closed,
                                         size_t size_max) {
    struct changes_walk *self = mem_alloc(sizeof(*self));
    MARK("changes.walk");
    *self = (struct changes_walk){changes_place_copy(request->after),
                                  {.ts = closed},
                                  .next = bound_of(request->start),
                                  .end = bound_of(request->end),
                                  .size_max = size_max};
    return self;
}

void changes_walk_destroy(struct changes_walk *self) {
    changes_list_clear(&self->found);
    bytes_unref(self->next);
    bytes_unref(self->end);
    mem_free(self->from);
    mem_free(self);
}

static void keep(struct changes_walk *self, struct command_place place) {
    changes_list_push(&self->found, place);
    while (self->found.size > self->size_max && self->found.count > 1) {
        changes_list_pop(&self->found);
        if (!MUTANT(WALK_CLAIMS_ALL)) { self->to = *self->found.items[0]; }
    }
}

// Takes the version at the cursor and moves on. `steps` counts those within the present key: a few
// cost less than a seek.
static enum status visit(struct changes_walk *self, struct engine_cursor *cursor, uint32_t *steps) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t sought[MVCC_KEY_SIZE_MAX];
    struct command_place place = {.key = {key, 0}};
    const enum status st =
        mvcc_key_decode(engine_cursor_key(cursor), key, &place.key.size, &place.ts);
    if (st != STATUS_OK) { return st; }
    const bool early = command_place_compare(place, *self->from) <= 0;
    if (!early && command_place_compare(place, self->to) <= 0) { keep(self, place); }
    const struct hlc_ts next = early ? HLC_ZERO : self->to.ts;
    const size_t size = mvcc_key_encode(place.key, next, sought);
    if (*steps >= STEPS_MAX && hlc_before(next, place.ts)) {
        engine_cursor_seek(cursor, slice_make(sought, size));
        *steps = 0;
        return STATUS_OK;
    }
    const struct slice prefix = slice_make(sought, size - ENGINE_VERSION_SUFFIX_SIZE);
    engine_cursor_next(cursor);
    *steps = engine_cursor_valid(cursor) && slice_has_prefix(engine_cursor_key(cursor), prefix)
                 ? *steps + 1
                 : 0;
    return STATUS_OK;
}

static enum status read_slice(struct changes_walk *self, struct engine *engine, uint32_t slice) {
    const struct slice end = bytes_slice(self->end);
    struct engine_cursor *cursor = engine_cursor_create_below(engine, ENGINE_VERSION, end);
    enum status st = STATUS_OK;
    uint32_t steps = 0;
    size_t size = 0;
    engine_cursor_seek(cursor, bytes_slice(self->next));
    bytes_unref(self->next);
    self->next = NULL;
    while (st == STATUS_OK && engine_cursor_valid(cursor) &&
           slice_compare(engine_cursor_key(cursor), end) < 0) {
        if (slice-- == 0 || size > SLICE_SIZE_MAX) {
            self->next = bytes_copy(engine_cursor_key(cursor));
            break;
        }
        size += engine_cursor_value(cursor).size;
        st = visit(self, cursor, &steps);
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    engine_cursor_destroy(cursor);
    self->unsorted = self->found.count;
    return st;
}

enum status changes_walk_step(struct changes_walk *self, struct engine *engine, uint32_t slice) {
    const enum status st = self->next != NULL ? read_slice(self, engine, slice) : STATUS_OK;
    if (st != STATUS_OK || self->next != NULL) { return st; }
    for (; slice > 0 && self->unsorted > 0; slice--) {
        changes_list_retire(&self->found, self->unsorted--);
    }
    self->ended = self->unsorted == 0;
    if (self->ended) { self->found.sorted = self->found.count; }
    return STATUS_OK;
}
