// SPDX-License-Identifier: Apache-2.0
// One cursor per span, all made at once: on the loop that alone writes these spans nothing comes in
// between, so together they show one moment. The first record that is not yet in a chunk is where
// the cursors stand; a chunk that the caller's buffer refuses is built again from there.
//
// Records go in as the store has them. A form of its own for each kind of record was rejected: the
// receiver checks each record with the decoder that reads it later, which is what matters.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_gc.h"
#include "storage/snapshot/snapshot_internal.h"

enum { PAYLOAD_SIZE_MAX = 1 << 30, CHUNKS_PER_ESTIMATE = 8 };

struct state_export {
    struct engine *engine;
    struct snapshot__spans spans;
    struct engine_cursor *cursors[SNAPSHOT_SPANS_MAX];
    uint32_t sought;  // cursors that have been positioned
    uint8_t kind;
    struct bytes *meta;
    uint32_t number;  // of the next chunk
    uint32_t span;    // where the next record is
    uint64_t count;   // of the records in chunks so far
    uint64_t sum;
    bool ended;
    bool skips_empty;
    bool compresses;
    uint8_t percent;  // 0 = unknown
    struct mvcc_sieve sieve;
    // The last record of the latest chunk: its key lies in payload, before end_at.
    uint32_t end_span;
    size_t end_at;
    size_t end_size;
    struct buf payload;
    struct buf chunk;  // sealed; kept while the caller had no room for it
};

void snapshot__spans_init(struct snapshot__spans *self, const struct snapshot_range *range) {
    ASSERT(range->span_count > 0 && range->span_count <= SNAPSHOT_SPANS_MAX);
    self->count = range->span_count;
    for (uint32_t i = 0; i < range->span_count; i++) {
        const struct snapshot_span *span = &range->spans[i];
        ASSERT(span->start.size > 0 && slice_compare(span->start, span->end) < 0);
        self->items[i] = (struct snapshot__span){i, span->family, bytes_copy(span->start),
                                                 bytes_copy(span->end), bytes_copy(span->end)};
    }
}

void snapshot__spans_deinit(struct snapshot__spans *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->items[i].start);
        bytes_unref(self->items[i].end);
        bytes_unref(self->items[i].own_end);
    }
    self->count = 0;
}

uint64_t snapshot__sum(uint64_t before, uint32_t span, struct slice key, struct slice value) {
    // The sizes keep (ab, c) and (a, bc) apart.
    const uint64_t sum = hash64(key, before + span + 1);
    return hash64(value, hash64_u64(sum + key.size));
}

struct state_export *snapshot_export_open(const struct snapshot_range *range, struct slice meta) {
    struct engine_cursor *const none[SNAPSHOT_SPANS_MAX] = {0};
    return snapshot_export_open_with(range, meta, none);
}

struct state_export *snapshot_export_open_with(const struct snapshot_range *range,
                                               struct slice meta,
                                               struct engine_cursor *const *cursors) {
    ASSERT(meta.size <= SNAPSHOT_META_SIZE_MAX);
    struct state_export *self = mem_alloc(sizeof(*self));
    snapshot__spans_init(&self->spans, range);
    for (uint32_t i = 0; i < self->spans.count; i++) {
        self->cursors[i] = cursors[i] != NULL
                               ? cursors[i]
                               : engine_cursor_create_below(range->engine, range->spans[i].family,
                                                            range->spans[i].end);
    }
    self->engine = range->engine;
    self->kind = range->kind;
    self->meta = bytes_copy(meta);
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    buf_init(&self->chunk, PAYLOAD_SIZE_MAX + CODEC_ENVELOPE_SIZE);
    return self;
}

void snapshot_export_set_gc(struct state_export *self, struct hlc_ts gc) {
    ASSERT(self->number == 0);
    self->sieve.gc = gc;
}

void snapshot_export_skip_empty(struct state_export *self) {
    self->skips_empty = true;
}

void snapshot_export_compress(struct state_export *self) {
    self->compresses = true;
}

void snapshot_export_close(struct state_export *self) {
    if (self == NULL) { return; }
    for (uint32_t i = 0; i < self->spans.count; i++) {
        engine_cursor_destroy(self->cursors[i]);
    }
    snapshot__spans_deinit(&self->spans);
    bytes_unref(self->meta);
    buf_deinit(&self->payload);
    buf_deinit(&self->chunk);
    mem_free(self);
}

// Moves to the span that has the next record; STATUS_NOT_FOUND when none has.
static enum status find_next(struct state_export *self) {
    for (; self->span < self->spans.count; self->span++) {
        struct engine_cursor *cursor = self->cursors[self->span];
        // As late as possible: a seek pins blocks, and may skip any number of tombstones.
        if (self->sought == self->span) {
            engine_cursor_seek(cursor, bytes_slice(self->spans.items[self->sought++].start));
        }
        if (!engine_cursor_valid(cursor)) {
            const enum status st = engine_cursor_status(cursor);
            if (st != STATUS_OK) { return st; }
            continue;
        }
        const struct slice end = bytes_slice(self->spans.items[self->span].end);
        if (slice_compare(engine_cursor_key(cursor), end) < 0) { return STATUS_OK; }
    }
    return STATUS_NOT_FOUND;
}

// Adds records until the chunk is full; STATUS_NOT_FOUND when there are no more.
static enum status fill(struct state_export *self, uint32_t size_max, struct codec_writer *w) {
    uint64_t in_chunk = 0;
    size_t left_out = 0;
    for (;;) {
        const enum status st = find_next(self);
        if (st != STATUS_OK) { return st; }
        struct engine_cursor *cursor = self->cursors[self->span];
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        if (in_chunk > 0 && self->payload.size + left_out + key.size + value.size > size_max) {
            return STATUS_OK;
        }
        in_chunk++;
        if (self->spans.items[self->span].family == ENGINE_VERSION
                ? !mvcc_sieve_counts(&self->sieve, key, value)
                : self->skips_empty && value.size == 0) {
            left_out += key.size + value.size;
            engine_cursor_next(cursor);
            continue;
        }
        codec_put_u8(w, (uint8_t)(self->span + 1));
        codec_put_slice(w, key);
        self->end_span = self->span;
        self->end_at = self->payload.size;
        self->end_size = key.size;
        codec_put_slice(w, value);
        self->sum = snapshot__sum(self->sum, self->span, key, value);
        self->count++;
        engine_cursor_next(cursor);
    }
}

// The bug: what is left is shown as it is now.
static void forget_moment(struct state_export *self) {
    for (uint32_t i = self->span; i < self->spans.count; i++) {
        struct engine_cursor *cursor = self->cursors[i];
        if (i >= self->sought) { engine_cursor_refresh(cursor); }
        if (!engine_cursor_valid(cursor)) { continue; }
        struct bytes *at = bytes_copy(engine_cursor_key(cursor));
        engine_cursor_refresh(cursor);
        engine_cursor_seek(cursor, bytes_slice(at));
        bytes_unref(at);
    }
}

static void put_head(const struct state_export *self, uint32_t number, struct codec_writer *w) {
    codec_put_u32(w, number);
    if (number > 0) { return; }
    codec_put_slice(w, bytes_slice(self->meta));
    codec_put_u8(w, (uint8_t)self->spans.count);
}

// Only the position in the store's files tells how far the stream is: their size predicts neither
// that of the records, nor how well those compress.
static void estimate_percent(struct state_export *self) {
    uint64_t passed = 0;
    uint64_t total = 0;
    for (uint32_t i = 0; i < self->spans.count; i++) {
        const struct snapshot__span *span = &self->spans.items[i];
        const struct slice start = bytes_slice(span->start);
        if (i == self->span) {
            passed = total + engine_approximate_size(self->engine, span->family, start,
                                                     engine_cursor_key(self->cursors[i]));
        }
        total += engine_approximate_size(self->engine, span->family, start, bytes_slice(span->end));
    }
    const uint64_t percent = min_u64(100 * passed / max_u64(total, 1), SNAPSHOT_PERCENT_MAX);
    self->percent = (uint8_t)max_u64(self->percent, percent);
}

static enum status build(struct state_export *self, uint32_t size_max) {
    struct codec_writer w;
    buf_reset(&self->payload);
    self->end_at = 0;
    codec_writer_init(&w, &self->payload);
    put_head(self, self->number, &w);
    if (MUTANT(SNAPSHOT_MOVING)) { forget_moment(self); }
    const enum status st = fill(self, size_max, &w);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return st; }
    self->ended = st == STATUS_NOT_FOUND;
    codec_put_u8(&w, self->ended ? SNAPSHOT_STREAM_ENDS : SNAPSHOT_CHUNK_ENDS);
    if (self->ended) {
        codec_put_u64(&w, self->count);
        codec_put_u64(&w, self->sum);
    } else if (self->compresses && self->number % CHUNKS_PER_ESTIMATE == 0) {
        estimate_percent(self);
    }
    if (self->percent > 0) { codec_put_u8(&w, self->percent); }
    ASSERT(w.status == STATUS_OK);
    self->number++;
    return codec_seal(&self->chunk, SNAPSHOT_VERSION, self->kind, buf_slice(&self->payload));
}

enum status snapshot_export_next(struct state_export *self, uint32_t size_max, struct buf *out,
                                 bool *out_last) {
    if (self->chunk.size == 0) {
        ASSERT(!self->ended);
        const enum status st = build(self, size_max);
        if (st != STATUS_OK) { return st; }
        if (self->compresses) { snapshot__compress(&self->chunk, self->kind); }
    }
    const enum status st = buf_append(out, buf_slice(&self->chunk));
    if (st != STATUS_OK) { return st; }
    buf_reset(&self->chunk);
    *out_last = self->ended;
    return STATUS_OK;
}

enum status snapshot_export_brief(const struct state_export *self, struct buf *out) {
    ASSERT(self->number > 0 && self->chunk.size == 0);
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, SNAPSHOT_KEY_SIZE_MAX + SNAPSHOT_META_SIZE_MAX + 64);
    codec_writer_init(&w, &payload);
    put_head(self, self->number - 1, &w);
    codec_put_u8(&w, self->ended ? SNAPSHOT_STREAM_ENDS : SNAPSHOT_CHUNK_ENDS);
    const bool empty = self->end_at == 0;
    codec_put_u8(&w, empty ? 0 : (uint8_t)(self->end_span + 1));
    const uint8_t *end = empty ? NULL : self->payload.data + self->end_at - self->end_size;
    codec_put_slice(&w, slice_make(end, empty ? 0 : self->end_size));
    codec_put_u64(&w, self->count);
    codec_put_u64(&w, self->sum);
    if (self->percent > 0) { codec_put_u8(&w, self->percent); }
    enum status st = w.status;
    if (st == STATUS_OK) {
        st = codec_seal(out, SNAPSHOT_VERSION, (uint8_t)(self->kind | SNAPSHOT_BRIEF),
                        buf_slice(&payload));
    }
    buf_deinit(&payload);
    return st;
}
