// SPDX-License-Identifier: Apache-2.0
// A walk asks the cache once at its start and once per chain of spans that it passes, so no row
// costs a lock.
#include "storage/mvcc/mvcc_skip.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "storage/mvcc/mvcc_internal.h"

#include <string.h>

// Extending a chain takes no memory in the long run, so it needs this many times fewer rows.
enum { EXTENSION_DISCOUNT = 8 };
// A long run is cached in parts, so that a scan that times out still helps its retry.
enum { RUN_ROWS_MAX = 2048 };

void mvcc_reader_use_spans(struct mvcc_reader *self, struct engine *cache) {
    ASSERT(self->scan == NULL);
    self->spans = cache;
}

// --- Runs ---

static struct bytes *edge_before(const struct mvcc_skip *self, struct slice row) {
    return self->query.reverse ? span_edge_after(row) : bytes_copy(row);
}

// Takes the reference. NULL ends the run.
static void reset_run(struct mvcc_skip *self, struct bytes *edge) {
    bytes_unref(self->run);
    self->run = edge;
    self->deaths = SPAN_NO_DEATHS;
    self->rows = 0;
    self->extends = false;
}

// Each span raises the bar for the next, so that one long scan does not flush the cache.
static bool is_worth_adding(const struct mvcc_skip *self) {
    return self->rows * (self->extends ? EXTENSION_DISCOUNT : 1) >=
           spans_limits(self->cache).rows_min * (self->added + 1);
}

// Caches the run up to the edge, and takes that reference.
static void add_run(struct mvcc_skip *self, struct bytes *edge) {
    ASSERT(self->run != NULL);
    ASSERT(!hlc_before(self->query.ts, self->deaths.last));
    const bool reverse = self->query.reverse;
    const struct span span = {reverse ? edge : self->run, reverse ? self->run : edge,
                              .deaths = self->deaths};
    spans_add(self->cache, self->guard, &span);
    self->added += self->rows < RUN_ROWS_MAX;
    bytes_unref(edge);
}

void mvcc__skip_note(struct mvcc_skip *self, struct slice row, const struct mvcc_version *newest) {
    if (self->cache == NULL) { return; }
    if (newest != NULL && newest->kind == MVCC_DELETE &&
        !(newest->retained && self->query.shows_retained)) {
        if (self->rows == RUN_ROWS_MAX) {
            add_run(self, edge_before(self, row));
            reset_run(self, NULL);
        }
        if (self->run == NULL) { reset_run(self, edge_before(self, row)); }
        const struct span_deaths death = {newest->ts, newest->ts, newest->retained};
        self->deaths = span_deaths_join(self->deaths, death);
        self->rows++;
    } else if (self->run != NULL) {
        if (is_worth_adding(self)) { add_run(self, edge_before(self, row)); }
        reset_run(self, NULL);
    }
}

// --- Jumps ---

// No version has the key of an edge, so both directions may include it.
static void seek(const struct mvcc_skip *self, struct slice edge) {
    if (self->query.reverse) {
        engine_cursor_seek_for_prev(self->cursor, edge);
    } else {
        engine_cursor_seek(self->cursor, edge);
    }
}

static void look_ahead(struct mvcc_skip *self, const struct bytes *from) {
    struct span_query rest = self->query;
    *(rest.reverse ? &rest.end : &rest.start) = bytes_slice(from);
    bytes_unref(self->entry);
    bytes_unref(self->exit);
    spans_find(self->cache, &rest, &self->entry, &self->exit);
}

static void jump(struct mvcc_skip *self) {
    MARK("mvcc.span_skipped");
    reset_run(self, bytes_ref(self->exit));
    self->extends = true;
    seek(self, bytes_slice(self->run));
    look_ahead(self, self->run);
}

static bool is_past(const struct mvcc_skip *self, struct slice row, const struct bytes *edge) {
    return edge != NULL && (slice_compare(row, bytes_slice(edge)) < 0) == self->query.reverse;
}

bool mvcc__skip_jump(struct mvcc_skip *self, struct slice row) {
    if (!is_past(self, row, self->entry)) { return false; }
    if (is_past(self, row, self->exit)) {  // the spans had no rows
        struct bytes *edge = edge_before(self, row);
        look_ahead(self, edge);
        bytes_unref(edge);
        if (!is_past(self, row, self->entry) || is_past(self, row, self->exit)) { return false; }
    }
    if (self->run != NULL) { add_run(self, bytes_ref(self->entry)); }
    jump(self);
    return true;
}

// --- The walk ---

struct engine_cursor *mvcc__skip_begin(struct mvcc_skip *self, struct mvcc_reader *reader,
                                       struct span_query query) {
    *self = (struct mvcc_skip){.guard = &reader->guard, .query = query};
    if (slice_compare(query.start, query.end) < 0) { self->cache = reader->spans; }
    // Bounded readers run in jobs, while the loop keeps writing.
    if (self->cache != NULL && reader->bounded) {
        spans_guard_track(self->cache, self->guard, query.start, query.end);
    }
    self->cursor =
        mvcc__scan_cursor(reader, query.reverse ? query.start : query.end, query.reverse);
    struct slice from = query.reverse ? query.end : query.start;
    if (from.size == 0) {
        // Longer than any run of 255 in a valid key, so it sorts after all of them.
        memset(reader->seek, UINT8_MAX, sizeof(reader->seek));
        from = slice_make(reader->seek, sizeof(reader->seek));
    }
    if (self->cache != NULL) {
        reset_run(self, bytes_copy(from));
        look_ahead(self, self->run);
    }
    if (is_past(self, from, self->entry) || slice_equal(from, bytes_slice(self->entry))) {
        jump(self);
    } else {
        seek(self, from);
    }
    return self->cursor;
}

void mvcc__skip_end(struct mvcc_skip *self, bool complete) {
    if (self->cache == NULL) { return; }
    if (complete && is_worth_adding(self)) {
        add_run(self, bytes_copy(self->query.reverse ? self->query.start : self->query.end));
    }
    spans_guard_stop(self->cache, self->guard);
    bytes_unref(self->run);
    bytes_unref(self->entry);
    bytes_unref(self->exit);
}
