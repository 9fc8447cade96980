// SPDX-License-Identifier: Apache-2.0
// Versions above a timestamp: what a read at that timestamp does not show, but may have to know of
// (docs/internals/protocols/snapshot-reads.md). A walk over encoded keys with the scan
// cursor; of each key the newest versions come first, so it is over when the first one at or below
// the timestamp comes.
#include "dataplane/base/assert.h"
#include "storage/mvcc/mvcc.h"
#include "storage/mvcc/mvcc_internal.h"
#include "storage/mvcc/mvcc_skip.h"

#include <string.h>

struct climb {
    struct mvcc_reader *reader;
    struct engine_cursor *cursor;
    const struct mvcc_above *above;
    struct slice bound;  // prefix that ends the walk; no data = none
    struct mvcc_skip skip;
    struct mvcc_stride stride;
    size_t newer_size;  // of the prefix in reader->current, if the last version was visited
};

static bool is_beyond(const struct climb *self, struct slice prefix) {
    if (self->bound.data == NULL) { return false; }
    const int order = slice_compare(prefix, self->bound);
    return self->above->alone ? order > 0 : order >= 0;
}

// Over the versions of this key that are at or below the timestamp, to the next key.
static void leave_key(struct climb *self, struct slice prefix) {
    memcpy(self->reader->current, prefix.data, prefix.size);
    mvcc__leave_key(self->reader, &self->stride, prefix.size);
}

// The cursor is at the version that a read at the timestamp finds.
static enum status note_visible(struct climb *self, struct slice prefix, struct hlc_ts ts,
                                bool newest) {
    struct hlc_ts *soonest = self->above->soonest;
    struct mvcc_version version;
    const enum status st = mvcc_version_decode(engine_cursor_value(self->cursor), ts, &version);
    if (st != STATUS_OK) { return st; }
    mvcc_expire(&version, self->above->ts);
    if (soonest != NULL) { *soonest = mvcc_sooner(*soonest, version.expires); }
    if (newest) { mvcc__skip_note(&self->skip, prefix, &version); }
    return STATUS_OK;
}

// One step; *out_ended when the walk is over.
static enum status climb_step(struct climb *self, bool *out_ended) {
    const struct slice key = engine_cursor_key(self->cursor);
    if (key.size <= ENGINE_VERSION_SUFFIX_SIZE || key.size > MVCC_KEY_SIZE_MAX) {
        return STATUS_CORRUPT;
    }
    const struct slice prefix = slice_make(key.data, key.size - ENGINE_VERSION_SUFFIX_SIZE);
    if (is_beyond(self, prefix)) {
        *out_ended = true;
        return STATUS_OK;
    }
    const bool newest = !slice_equal(prefix, slice_make(self->reader->current, self->newer_size));
    self->newer_size = 0;
    if (newest && mvcc__skip_jump(&self->skip, prefix)) { return STATUS_OK; }
    const struct hlc_ts ts = mvcc__ts_decode(key.data + prefix.size);
    if (ts.v <= self->above->ts.v) {
        const enum status noted = note_visible(self, prefix, ts, newest);
        *out_ended = self->above->alone;
        if (!*out_ended) { leave_key(self, prefix); }
        return noted;
    }
    struct mvcc_version version;
    const enum status st = mvcc_version_decode(engine_cursor_value(self->cursor), ts, &version);
    if (st != STATUS_OK) { return st; }
    mvcc__skip_note(&self->skip, prefix, NULL);
    memcpy(self->reader->current, prefix.data, prefix.size);
    self->newer_size = prefix.size;
    *out_ended = !self->above->visit(self->above->ctx, &version);
    engine_cursor_next(self->cursor);
    return STATUS_OK;
}

static struct engine_cursor *open_cursor(struct climb *self, struct slice start) {
    if (!self->above->alone || self->bound.data == NULL) {
        const struct span_query query = {start, self->bound, .ts = self->above->ts};
        return mvcc__skip_begin(&self->skip, self->reader, query);
    }
    // Timestamp zero sorts last, and is above no other.
    const size_t size = mvcc_key_encode(self->above->start, HLC_ZERO, self->reader->seek);
    struct engine_cursor *cursor =
        mvcc__scan_cursor(self->reader, slice_make(self->reader->seek, size), false);
    engine_cursor_seek(cursor, start);
    return cursor;
}

enum status mvcc_above(struct mvcc_reader *self, const struct mvcc_above *above) {
    ASSERT(above->visit != NULL);
    ASSERT(above->start.size <= SHARD_KEY_SIZE_MAX && above->end.size <= SHARD_KEY_SIZE_MAX);
    struct climb climb = {.reader = self, .above = above};
    const struct slice end = above->alone ? above->start : above->end;
    if (end.size > 0) {
        climb.bound = slice_make(self->bound, mvcc__prefix_encode(end, self->bound));
    }
    uint8_t start[MVCC_KEY_SIZE_MAX];
    ASSERT_IF(above->at_most.v != 0, above->alone);
    const size_t size = above->at_most.v != 0 ? mvcc_key_encode(above->start, above->at_most, start)
                                              : mvcc__prefix_encode(above->start, start);
    climb.cursor = open_cursor(&climb, slice_make(start, size));
    bool ended = false;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && !ended && engine_cursor_valid(climb.cursor)) {
        st = climb_step(&climb, &ended);
    }
    if (st == STATUS_OK && !ended) { st = engine_cursor_status(climb.cursor); }
    mvcc__skip_end(&climb.skip, st == STATUS_OK && climb.newer_size == 0);
    return st;
}
