// SPDX-License-Identifier: Apache-2.0
// A stage holds what turns the spans into a snapshot: removals, then records. Each change names its
// family and its key, so a move needs neither the spans nor the sender.
#include "dataplane/base/assert.h"
#include "storage/snapshot/snapshot_internal.h"

#include <string.h>

enum { BOUND_SIZE = SNAPSHOT_STAGE_PREFIX_SIZE + 1 };

// Returns the key before all changes of that kind.
static struct slice bound(const struct snapshot_stage *self, enum snapshot__change change,
                          uint8_t out[BOUND_SIZE]) {
    memcpy(out, self->prefix, sizeof(self->prefix));
    out[SNAPSHOT_STAGE_PREFIX_SIZE] = (uint8_t)change;
    return slice_make(out, BOUND_SIZE);
}

struct slice snapshot__stage_key(const struct snapshot_stage *self, enum snapshot__change change,
                                 const struct snapshot__span *span, struct slice key,
                                 struct buf *out) {
    struct codec_writer w = codec_rewrite(out);
    codec_put_raw(&w, slice_make(self->prefix, sizeof(self->prefix)));
    codec_put_u8(&w, (uint8_t)change);
    codec_put_u8(&w, (uint8_t)span->number);
    codec_put_u8(&w, (uint8_t)span->family);
    codec_put_raw(&w, key);
    ASSERT(w.status == STATUS_OK);
    return buf_slice(out);
}

static bool stands_before(const struct engine_cursor *cursor, struct slice end) {
    return engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), end) < 0;
}

// What cannot be read counts as a record, and so do many tombstones.
static bool has_records(struct engine *engine, const struct snapshot_span *span) {
    ENGINE_MAY_BLOCK("one seek per span when a snapshot starts");
    uint64_t steps = ENGINE_SKIPS_MAX;
    struct engine_cursor *cursor =
        engine_cursor_create_limited(engine, span->family, span->end, &steps);
    engine_cursor_seek(cursor, span->start);
    const bool any = stands_before(cursor, span->end) || engine_cursor_status(cursor) != STATUS_OK;
    engine_cursor_destroy(cursor);
    return any;
}

bool snapshot_range_has_records(const struct snapshot_range *range) {
    for (uint32_t i = 0; i < range->span_count; i++) {
        if (has_records(range->engine, &range->spans[i])) { return true; }
    }
    return false;
}

bool snapshot_stage_is_empty(const struct snapshot_stage *self) {
    uint8_t low[BOUND_SIZE];
    uint8_t high[BOUND_SIZE];
    const struct snapshot_span all = {ENGINE_LOCAL, bound(self, SNAPSHOT_REMOVAL, low),
                                      bound(self, SNAPSHOT_CHANGE_END, high)};
    return !has_records(self->engine, &all);
}

void snapshot__stage_clear(const struct snapshot_stage *self, struct engine_batch *batch,
                           enum snapshot__change end) {
    uint8_t low[BOUND_SIZE];
    uint8_t high[BOUND_SIZE];
    engine_clear(self->engine, batch, ENGINE_LOCAL, bound(self, SNAPSHOT_REMOVAL, low),
                 bound(self, end, high));
}

void snapshot_stage_clear(const struct snapshot_stage *self, struct engine_batch *batch) {
    snapshot__stage_clear(self, batch, SNAPSHOT_CHANGE_END);
}

void snapshot__stage_clip(const struct snapshot_stage *self, struct engine_batch *batch,
                          const struct snapshot__spans *spans) {
    uint8_t first[BOUND_SIZE];
    uint8_t last[BOUND_SIZE];
    struct buf low;
    struct buf high;
    buf_init(&low, SNAPSHOT_STAGE_HEAD_SIZE + SNAPSHOT_KEY_SIZE_MAX);
    buf_init(&high, SNAPSHOT_STAGE_HEAD_SIZE + SNAPSHOT_KEY_SIZE_MAX);
    struct slice from = bound(self, SNAPSHOT_RECORD, first);
    for (uint32_t i = 0; i < spans->count; i++) {
        const struct snapshot__span *span = &spans->items[i];
        const struct slice to =
            snapshot__stage_key(self, SNAPSHOT_RECORD, span, bytes_slice(span->start), &high);
        engine_clear(self->engine, batch, ENGINE_LOCAL, from, to);
        from = snapshot__stage_key(self, SNAPSHOT_RECORD, span, bytes_slice(span->end), &low);
    }
    engine_clear(self->engine, batch, ENGINE_LOCAL, from, bound(self, SNAPSHOT_CHANGE_END, last));
    buf_deinit(&low);
    buf_deinit(&high);
}

static enum status move_one(struct slice staged, struct slice value, struct engine_batch *batch) {
    if (staged.size <= SNAPSHOT_STAGE_HEAD_SIZE) { return STATUS_CORRUPT; }
    const enum engine_family family = staged.data[SNAPSHOT_STAGE_HEAD_SIZE - 1];
    const struct slice key =
        slice_make(staged.data + SNAPSHOT_STAGE_HEAD_SIZE, staged.size - SNAPSHOT_STAGE_HEAD_SIZE);
    if (family >= ENGINE_FAMILY_COUNT) { return STATUS_CORRUPT; }
    if (staged.data[SNAPSHOT_STAGE_PREFIX_SIZE] == SNAPSHOT_RECORD) {
        engine_put(batch, family, key, value);
    } else if (value.size == 0) {
        engine_remove(batch, family, key);
    } else if (slice_compare(key, value) < 0) {
        engine_remove_range(batch, family, key, value);
    } else {
        return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

enum status snapshot_stage_move(const struct snapshot_stage *self, uint32_t size_max,
                                struct bytes **io_next) {
    ASSERT(size_max > 0);
    uint8_t low[BOUND_SIZE];
    uint8_t high[BOUND_SIZE];
    const struct slice end = bound(self, SNAPSHOT_CHANGE_END, high);
    struct engine_batch *batch = engine_batch_create(self->engine);
    struct engine_cursor *cursor = engine_cursor_create_below(
        self->reader != NULL ? self->reader : self->engine, ENGINE_LOCAL, end);
    engine_cursor_seek(cursor, *io_next == NULL ? bound(self, SNAPSHOT_REMOVAL, low)
                                                : bytes_slice(*io_next));
    enum status st = STATUS_OK;
    struct bytes *last = NULL;
    for (size_t size = 0; st == STATUS_OK && size < size_max && stands_before(cursor, end);
         engine_cursor_next(cursor)) {
        size += engine_cursor_key(cursor).size + engine_cursor_value(cursor).size;
        bytes_unref(last);
        last = bytes_copy(engine_cursor_key(cursor));
        st = move_one(engine_cursor_key(cursor), engine_cursor_value(cursor), batch);
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    // The next call repeats the last change, which is harmless.
    const bool paused = st == STATUS_NOT_CACHED && last != NULL;
    if (paused) { st = STATUS_OK; }
    if (st == STATUS_OK && engine_batch_count(batch) > 0) {
        st = engine_write(self->engine, batch, false);
    }
    if (st == STATUS_OK) {
        bytes_unref(*io_next);
        *io_next = stands_before(cursor, end) ? bytes_copy(engine_cursor_key(cursor)) : NULL;
        if (paused) {
            *io_next = bytes_ref(last);
            st = STATUS_NOT_CACHED;
        }
    }
    bytes_unref(last);
    engine_cursor_destroy(cursor);
    engine_batch_destroy(batch);
    return st;
}
