// SPDX-License-Identifier: Apache-2.0
// What one job has read, and how writes keep it true.
//
// RocksDB does not report how far an iterator got before it gave up, so a run of tombstones cannot
// be crossed in slices. A scan's page therefore covers a range of keys, however few it has.
//
// A put cuts its key out of that range, even while the job runs. Truncating the range instead would
// let a busy queue just before a run discard the result of every job.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"
#include "storage/engine/miss_cache_internal.h"

#include <string.h>

// --- Records ---

static void add_record(struct buf *records, struct slice key, struct slice head,
                       struct slice tail) {
    struct codec_writer w;
    codec_writer_init(&w, records);
    codec_put_u8(&w, false);
    codec_put_slice(&w, key);
    codec_put_varint(&w, head.size + tail.size);
    codec_put_raw(&w, head);
    codec_put_raw(&w, tail);
    if (w.status != STATUS_OK) { FATAL("out of memory for a stored record"); }
}

struct miss_record miss_record_at(struct slice records, size_t offset) {
    struct codec_reader r;
    codec_reader_init(&r, slice_make(records.data + offset, records.size - offset));
    struct miss_record record = {.removed = codec_get_u8(&r) != 0};
    record.key = codec_get_slice(&r, records.size);
    record.value = codec_get_slice(&r, records.size);
    record.end = records.size - codec_remaining(&r);
    ASSERT(r.status == STATUS_OK);
    return record;
}

static size_t offset_of(const struct miss_page *self, size_t index) {
    return index * sizeof(uint32_t) < self->starts.size
               ? codec_load_u32(self->starts.data + index * sizeof(uint32_t))
               : bytes_slice(self->records).size;
}

static struct slice key_at(const struct miss_page *self, size_t index) {
    return miss_record_at(bytes_slice(self->records), offset_of(self, index)).key;
}

size_t miss_page_seek(const struct miss_page *self, struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, (uint32_t)(self->starts.size / sizeof(uint32_t)),
                      slice_compare(key_at(self, at), key) < 0);
    return offset_of(self, at);
}

// --- Parts ---

bool miss_part_contains(struct miss_part part, struct slice key) {
    return slice_compare(bytes_slice(part.start), key) <= 0 &&
           slice_compare(key, bytes_slice(part.end)) < 0;
}

static void drop_part(struct miss_page *self, uint32_t at) {
    bytes_unref(self->parts[at].start);
    bytes_unref(self->parts[at].end);
    self->part_count--;
    memmove(self->parts + at, self->parts + at + 1, (self->part_count - at) * sizeof(*self->parts));
}

static void drop_empty_parts(struct miss_page *self) {
    for (uint32_t i = self->part_count; i > 0; i--) {
        const struct miss_part part = self->parts[i - 1];
        if (!miss_part_contains(part, bytes_slice(part.start))) { drop_part(self, i - 1); }
    }
}

static size_t common_prefix_size(struct miss_part part) {
    return slice_common_prefix_size(bytes_slice(part.start), bytes_slice(part.end));
}

// The first part always stays, so that the cursor that asked makes progress.
static void drop_narrowest_part(struct miss_page *self) {
    uint32_t narrowest = 1;
    for (uint32_t i = 2; i < self->part_count; i++) {
        if (common_prefix_size(self->parts[i]) >= common_prefix_size(self->parts[narrowest])) {
            narrowest = i;
        }
    }
    drop_part(self, narrowest);
}

static struct bytes *successor(struct slice key) {
    struct bytes *next = bytes_create(key.size + 1);
    memcpy(next->data, key.data, key.size);
    next->data[key.size] = 0;
    return next;
}

static void cut(struct miss_page *self, struct slice key) {
    uint32_t at = 0;
    while (at < self->part_count && !miss_part_contains(self->parts[at], key)) {
        at++;
    }
    if (at == self->part_count) { return; }
    memmove(self->parts + at + 1, self->parts + at, (self->part_count - at) * sizeof(*self->parts));
    self->part_count++;
    self->parts[at].end = bytes_copy(key);
    self->parts[at + 1].start = successor(key);
    drop_empty_parts(self);
    if (self->part_count > MISS_CACHE_PARTS_MAX) { drop_narrowest_part(self); }
}

static void truncate_part(struct miss_part *part, struct bytes *end) {
    if (slice_compare(bytes_slice(part->end), bytes_slice(end)) <= 0) { return; }
    bytes_unref(part->end);
    part->end = bytes_ref(end);
}

// --- Writes ---

void miss_page_change(struct miss_page *self, const struct engine_change *change) {
    ASSERT(self->kind == MISS_SCAN);
    if (self->state == MISS_QUEUED) { return; }
    if (self->state == MISS_RUNNING || !change->removes) {
        cut(self, change->key);
        return;
    }
    const struct slice records = bytes_slice(self->records);
    const size_t offset = miss_page_seek(self, change->key);
    if (offset < records.size && slice_equal(miss_record_at(records, offset).key, change->key)) {
        self->records->data[offset] = true;
    }
}

bool miss_page_precedes(const struct miss_page *self, struct slice key, int order_max) {
    return self->records == NULL ||
           slice_compare(key, miss_record_at(bytes_slice(self->records), 0).key) <= order_max;
}

// A hot key must keep its page: in a range that was once deleted, every seek would miss.
bool miss_page_put_version(struct miss_page *self, const struct engine_change *put) {
    ASSERT(self->kind == MISS_LOOKUP);
    if (slice_compare(put->key, bytes_slice(self->range.start)) < 0 ||
        !miss_page_precedes(self, put->key, 0)) {
        return false;
    }
    struct buf record;
    buf_init(&record, BYTES_SIZE_MAX);
    add_record(&record, put->key, put->head, put->tail);
    bytes_unref(self->records);
    self->records = buf_steal(&record);
    buf_deinit(&record);
    return true;
}

// --- Jobs ---

static void read_record(struct miss_page *self, struct engine *store) {
    struct buf value;
    buf_init(&value, BYTES_SIZE_MAX);
    const struct slice key = bytes_slice(self->range.start);
    const enum status st = engine_get(store, self->family, key, &value);
    if (st == STATUS_OK) { add_record(&self->read, key, buf_slice(&value), SLICE_EMPTY); }
    self->status = st == STATUS_NOT_FOUND ? STATUS_OK : st;
    buf_deinit(&value);
}

static void read_first(struct miss_page *self, struct engine_cursor *cursor) {
    engine_cursor_seek(cursor, bytes_slice(self->range.start));
    if (self->kind == MISS_LOOKUP && engine_cursor_valid(cursor)) {
        add_record(&self->read, engine_cursor_key(cursor), engine_cursor_value(cursor),
                   SLICE_EMPTY);
    }
    self->status = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
}

// An error after the first record ends the page, and the next page reports it.
static void read_range(struct miss_page *self, struct engine *store) {
    const struct slice end = bytes_slice(self->range.end);
    struct engine_cursor *cursor = engine_cursor_create_below(store, self->family, end);
    struct codec_writer starts = codec_rewrite(&self->starts);
    engine_cursor_reach(cursor, self->reach);
    engine_cursor_seek(cursor, bytes_slice(self->range.start));
    while (!self->is_full && engine_cursor_valid(cursor) &&
           slice_compare(engine_cursor_key(cursor), end) < 0) {
        codec_put_u32(&starts, (uint32_t)self->read.size);
        add_record(&self->read, engine_cursor_key(cursor), engine_cursor_value(cursor),
                   SLICE_EMPTY);
        self->is_full = self->read.size >= self->size_max;
        if (!self->is_full) { engine_cursor_next(cursor); }
    }
    if (starts.status != STATUS_OK) { FATAL("out of memory for a stored record"); }
    const enum status st = engine_cursor_status(cursor);
    self->is_full = self->is_full || (st != STATUS_OK && self->read.size > 0);
    self->status = self->is_full ? STATUS_OK : st;
    engine_cursor_destroy(cursor);
}

void miss_page_read(struct miss_page *self, struct engine *store) {
    buf_init(&self->read, BYTES_SIZE_MAX);
    buf_init(&self->starts, BYTES_SIZE_MAX);
    if (self->kind == MISS_SCAN) {
        read_range(self, store);
    } else if (self->kind == MISS_WARM) {
        uint64_t steps = ENGINE_SKIPS_MAX;
        read_first(self, engine_cursor_create_limited(store, self->family,
                                                      bytes_slice(self->range.end), &steps));
    } else if (self->family == ENGINE_VERSION) {
        read_first(self, engine_point_cursor_create(store, self->family));
    } else {
        read_record(self, store);
    }
}

void miss_page_finish(struct miss_page *self) {
    // Only a lookup can have a record yet, from a put.
    if (self->read.size > 0 &&
        miss_page_precedes(self, miss_record_at(buf_slice(&self->read), 0).key, -1)) {
        bytes_unref(self->records);
        self->records = buf_steal(&self->read);
    }
    buf_deinit(&self->read);
    if (!self->is_full) { return; }
    struct bytes *end = successor(key_at(self, self->starts.size / sizeof(uint32_t) - 1));
    truncate_part(&self->range, end);
    for (uint32_t i = 0; i < self->part_count; i++) {
        truncate_part(&self->parts[i], end);
    }
    drop_empty_parts(self);
    bytes_unref(end);
}

void miss_page_destroy(struct miss_page *self) {
    while (self->part_count > 0) {
        drop_part(self, self->part_count - 1);
    }
    bytes_unref(self->range.start);
    bytes_unref(self->range.end);
    bytes_unref(self->records);
    buf_deinit(&self->read);
    buf_deinit(&self->starts);
    mem_free(self);
}
