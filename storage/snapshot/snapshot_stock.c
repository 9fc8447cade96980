// SPDX-License-Identifier: Apache-2.0
// The records that a receiver holds, as chunks are compared with them and replace them.
//
// With a stage they are those of the spans and of the stage together, and the stage wins. Removals
// are only noted, and hide nothing: a stream never looks behind itself, and the next stream notes
// its own. Rejected: to hide records by tombstones, of which one chunk may need millions.
//
// Comparing only saves writes. Where it would skip too many tombstones, the rest of the span is
// removed by range instead, and counts as empty from then on.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "storage/snapshot/snapshot_internal.h"

enum { STRAY_MAX = 256 };  // records removed one by one before a range takes the rest
enum { SKIPS_PER_SPAN = 4 * ENGINE_SKIPS_MAX };

static struct slice staged_key(const struct snapshot__stock *self, enum snapshot__change change,
                               uint32_t span, struct slice key, struct buf *out) {
    return snapshot__stage_key(self->stage, change, &self->spans->items[span], key, out);
}

static void set_unread(struct snapshot__stock *self, struct slice key, bool passed) {
    struct codec_writer w = codec_rewrite(&self->unread);
    codec_put_raw(&w, key);
    if (passed) { codec_put_u8(&w, 0); }
    ASSERT(w.status == STATUS_OK);
}

static void seek(struct snapshot__stock *self, struct slice from, bool passed) {
    set_unread(self, from, passed);
    const struct slice key = buf_slice(&self->unread);
    engine_cursor_seek(self->own, key);
    if (self->staged == NULL) { return; }
    engine_cursor_seek(self->staged,
                       staged_key(self, SNAPSHOT_RECORD, self->span, key, &self->keys[0]));
}

// An empty `after` is the start of the span.
static void enter(struct snapshot__stock *self, uint32_t span, struct slice after) {
    if (self->own != NULL) { engine_cursor_destroy(self->own); }
    if (self->staged != NULL) { engine_cursor_destroy(self->staged); }
    self->own = self->staged = NULL;
    for (; span < self->spans->count && self->cleared[span]; span++) {
        after = SLICE_EMPTY;
    }
    self->span = span;
    if (span == self->spans->count) { return; }
    const struct snapshot__span *item = &self->spans->items[span];
    const struct slice end = bytes_slice(item->end);
    self->steps = SKIPS_PER_SPAN;
    self->own = engine_cursor_create_limited(self->engine, item->family, bytes_slice(item->own_end),
                                             &self->steps);
    if (self->stage != NULL) {
        self->staged = engine_cursor_create_limited(
            self->engine, ENGINE_LOCAL,
            staged_key(self, SNAPSHOT_RECORD, span, end, &self->keys[0]), &self->steps);
    }
    seek(self, after.size > 0 ? after : bytes_slice(item->start), after.size > 0);
}

static bool stands_before(struct snapshot__stock *self, const struct engine_cursor *cursor,
                          struct slice end) {
    if (engine_cursor_valid(cursor)) { return slice_compare(engine_cursor_key(cursor), end) < 0; }
    if (self->status == STATUS_OK) { self->status = engine_cursor_status(cursor); }
    return false;
}

// Chooses the smaller of the records at which the two cursors stand in this span.
static void choose(struct snapshot__stock *self) {
    const struct slice end = bytes_slice(self->spans->items[self->span].end);
    self->at_own =
        stands_before(self, self->own, bytes_slice(self->spans->items[self->span].own_end));
    if (self->at_own) {
        self->key = engine_cursor_key(self->own);
        self->value = engine_cursor_value(self->own);
    }
    self->at_staged =
        self->staged != NULL &&
        stands_before(self, self->staged,
                      staged_key(self, SNAPSHOT_RECORD, self->span, end, &self->keys[0]));
    if (!self->at_staged) { return; }
    const struct slice whole = engine_cursor_key(self->staged);
    const struct slice key =
        slice_make(whole.data + SNAPSHOT_STAGE_HEAD_SIZE, whole.size - SNAPSHOT_STAGE_HEAD_SIZE);
    const int order = self->at_own ? slice_compare(key, self->key) : -1;
    self->at_own = order >= 0;
    self->at_staged = order <= 0;
    if (self->at_staged) {
        self->key = key;
        self->value = engine_cursor_value(self->staged);
    }
}

static void remove_here(struct snapshot__stock *self, struct slice end);

static void clear_unread(struct snapshot__stock *self) {
    const struct slice end = bytes_slice(self->spans->items[self->span].end);
    self->key = buf_slice(&self->unread);
    if (slice_compare(self->key, end) < 0) { remove_here(self, end); }
    self->cleared[self->span] = true;
    self->at_own = self->at_staged = false;
    self->status = STATUS_OK;
}

// Goes on to the next span until there is a record, or an error, or nothing.
static void settle(struct snapshot__stock *self) {
    while (snapshot__stock_has(self)) {
        choose(self);
        if (self->status == STATUS_NOT_CACHED && self->batch != NULL) { clear_unread(self); }
        if (self->at_own || self->at_staged) { return; }
        enter(self, self->span + 1, SLICE_EMPTY);
    }
}

void snapshot__stock_open(struct snapshot__stock *self, uint32_t span, struct slice from) {
    buf_init(&self->keys[0], SNAPSHOT_STAGE_HEAD_SIZE + SNAPSHOT_KEY_SIZE_MAX + 1);
    buf_init(&self->keys[1], SNAPSHOT_STAGE_HEAD_SIZE + SNAPSHOT_KEY_SIZE_MAX);
    buf_init(&self->unread, SNAPSHOT_KEY_SIZE_MAX + 1);
    enter(self, span, from);
    settle(self);
}

void snapshot__stock_close(struct snapshot__stock *self) {
    if (self->own != NULL) { engine_cursor_destroy(self->own); }
    if (self->staged != NULL) { engine_cursor_destroy(self->staged); }
    buf_deinit(&self->keys[0]);
    buf_deinit(&self->keys[1]);
    buf_deinit(&self->unread);
}

bool snapshot__stock_has(const struct snapshot__stock *self) {
    return self->own != NULL && self->status == STATUS_OK;
}

void snapshot__stock_next(struct snapshot__stock *self) {
    set_unread(self, self->key, true);
    if (self->at_own) { engine_cursor_next(self->own); }
    if (self->at_staged) { engine_cursor_next(self->staged); }
    settle(self);
}

int snapshot__stock_compare(const struct snapshot__stock *self, uint32_t span, struct slice key) {
    if (self->span != span) { return self->span < span ? -1 : 1; }
    return slice_compare(self->key, key);
}

// Removes its record, and those up to `end` unless that is empty.
static void remove_here(struct snapshot__stock *self, struct slice end) {
    enum engine_family family = self->spans->items[self->span].family;
    struct slice key = self->key;
    if (self->stage != NULL) {
        family = ENGINE_LOCAL;
        engine_put(self->batch, family,
                   staged_key(self, SNAPSHOT_REMOVAL, self->span, key, &self->keys[0]), end);
        key = staged_key(self, SNAPSHOT_RECORD, self->span, key, &self->keys[0]);
        if (end.size > 0) {
            end = staged_key(self, SNAPSHOT_RECORD, self->span, end, &self->keys[1]);
        }
    }
    if (end.size > 0) {
        engine_remove_range(self->batch, family, key, end);
    } else if (self->stage == NULL || self->at_staged) {
        engine_remove(self->batch, family, key);
    }
}

void snapshot__stock_remove_before(struct snapshot__stock *self, uint32_t span, struct slice key) {
    for (uint32_t n = 1; snapshot__stock_has(self) && snapshot__stock_compare(self, span, key) < 0;
         n++) {
        if (n % STRAY_MAX != 0) {
            remove_here(self, SLICE_EMPTY);
            snapshot__stock_next(self);
            continue;
        }
        const struct slice end =
            self->span == span ? key : bytes_slice(self->spans->items[self->span].end);
        remove_here(self, end);
        seek(self, end, false);
        settle(self);
    }
}

void snapshot__stock_take(struct snapshot__stock *self, uint32_t span, struct slice key,
                          struct slice value) {
    snapshot__stock_remove_before(self, span, key);
    const bool stands = snapshot__stock_has(self) && snapshot__stock_compare(self, span, key) == 0;
    const bool same = stands && slice_equal(self->value, value);
    if (stands) { snapshot__stock_next(self); }
    if (same) { return; }
    if (self->stage == NULL || MUTANT(STAGE_IN_PLACE)) {
        engine_put(self->batch, self->spans->items[span].family, key, value);
    } else {
        engine_put(self->batch, ENGINE_LOCAL,
                   staged_key(self, SNAPSHOT_RECORD, span, key, &self->keys[0]), value);
    }
}
