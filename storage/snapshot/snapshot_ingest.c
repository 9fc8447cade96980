// SPDX-License-Identifier: Apache-2.0
// A chunk is checked whole before any of it is written: its envelope's checksum, its number, each
// record's place and order, and by the state machine each record's contents. What comes from a peer
// is bytes, whoever sent them: the worst that they can do is to be refused.
//
// The number and the checksum of a chunk cannot tell that it comes from another export of the same
// shard (a sender that began again). The count and the sum at the end can; until then the shard is
// hollow, or the chunks lie in its stage, so a mixture is never served.
//
// What an earlier stream left, or the state that was given up, is compared and not wiped: to write
// it again would cost most of a transfer. Each chunk stands for a stretch of the spans, from behind
// the last record taken to its own last record, and the stretches follow each other without a
// gap. So when the last chunk is in, the spans hold the records of this export and no others,
// whatever lay there. A chunk in brief names the end of its stretch and the sum of the stream up to
// there; the sum over the records that lie here, carried on from the same sum, is equal only when
// they are the same. That is why a transfer that goes on under another leader still shows one
// moment: the new leader's.
//
// A chunk can be compared before those in front of it are written, since their stretches differ.
// The exception, a removal of the whole rest of a span, is remembered in `cleared`.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/snapshot/snapshot_internal.h"
#include "storage/snapshot/snapshot_progress.h"

enum phase { EXPECTS_FIRST, EXPECTS_MORE, COMPLETE, FAILED };

struct snapshot_ingest {
    struct snapshot__spans spans;
    struct engine *engine;
    struct engine_batch *batch;
    snapshot_check_fn check;
    snapshot_seen_fn seen;  // may be NULL
    void *ctx;
    bool cleared[SNAPSHOT_SPANS_MAX];  // see snapshot__stock
    uint8_t kind;
    bool on_empty;
    struct snapshot_stage stage;  // without an engine: none
    enum phase phase;
    uint32_t number;  // of the next chunk
    uint64_t count;
    uint64_t sum;
    uint32_t last_span;   // of the last record
    struct buf last_key;  // likewise
    struct buf meta;
    uint32_t compared_count;  // of whole chunks
    uint8_t percent;
    // Only snapshot_ingest_write changes these, and it reads nothing that a comparison changes.
    uint32_t written_count;
    bool write_failed;
};

struct snapshot_ingest *snapshot_ingest_create(const struct snapshot_range *range,
                                               snapshot_check_fn check, void *ctx) {
    ASSERT(check != NULL);
    struct snapshot_ingest *self = mem_alloc(sizeof(*self));
    snapshot__spans_init(&self->spans, range);
    self->engine = range->engine;
    self->batch = engine_batch_create(range->engine);
    self->check = check;
    self->ctx = ctx;
    self->kind = range->kind;
    buf_init(&self->last_key, SNAPSHOT_KEY_SIZE_MAX);
    buf_init(&self->meta, SNAPSHOT_META_SIZE_MAX);
    return self;
}

void snapshot_ingest_destroy(struct snapshot_ingest *self) {
    if (self == NULL) { return; }
    snapshot__spans_deinit(&self->spans);
    engine_batch_destroy(self->batch);
    buf_deinit(&self->last_key);
    buf_deinit(&self->meta);
    mem_free(self);
}

void snapshot_ingest_observe(struct snapshot_ingest *self, snapshot_seen_fn seen) {
    self->seen = seen;
}

void snapshot_ingest_on_empty(struct snapshot_ingest *self) {
    ASSERT(self->phase == EXPECTS_FIRST);
    self->on_empty = true;
}

void snapshot_ingest_ignore_from(struct snapshot_ingest *self, uint32_t span, struct slice key) {
    ASSERT(self->phase == EXPECTS_FIRST && span < self->spans.count);
    struct bytes **own_end = &self->spans.items[span].own_end;
    if (slice_compare(key, bytes_slice(*own_end)) >= 0 || MUTANT(STAGE_TRUSTS_NEIGHBOR)) { return; }
    bytes_unref(*own_end);
    *own_end = bytes_copy(key);
}

enum status snapshot_ingest_on_stage(struct snapshot_ingest *self,
                                     const struct snapshot_stage *stage) {
    ASSERT(self->phase == EXPECTS_FIRST && !self->on_empty);
    self->stage = *stage;
    // This stream may hold what an earlier one lacked.
    if (!MUTANT(STAGE_KEEPS_REMOVALS)) {
        snapshot__stage_clear(stage, self->batch, SNAPSHOT_RECORD);
    }
    if (!MUTANT(STAGE_KEEPS_OTHER_RANGE)) {
        snapshot__stage_clip(stage, self->batch, &self->spans);
    }
    if (engine_batch_count(self->batch) == 0) { return STATUS_OK; }
    const enum status st = engine_write(self->engine, self->batch, false);
    engine_batch_clear(self->batch);
    return st;
}

bool snapshot_ingest_is_complete(const struct snapshot_ingest *self) {
    return self->phase == COMPLETE && self->written_count == self->compared_count;
}

struct slice snapshot_ingest_meta(const struct snapshot_ingest *self) {
    return buf_slice(&self->meta);
}

uint32_t snapshot_ingest_percent(const struct snapshot_ingest *self) {
    return self->percent;
}

static enum status take_tail(struct snapshot_ingest *self, struct codec_reader *r) {
    if (codec_remaining(r) > 0) {
        const uint8_t percent = codec_get_u8(r);
        if (percent == 0 || percent > SNAPSHOT_PERCENT_MAX) { return STATUS_CORRUPT; }
        self->percent = percent;
    }
    return codec_finish(r);
}

static enum status take_head(struct snapshot_ingest *self, struct codec_reader *r) {
    if (codec_get_u32(r) != self->number && !MUTANT(CHUNK_UNCHECKED)) { return STATUS_CORRUPT; }
    if (self->number > 0) { return r->status; }
    const struct slice meta = codec_get_slice(r, SNAPSHOT_META_SIZE_MAX);
    const uint32_t spans = codec_get_u8(r);
    uint32_t required = 0;
    while (required < self->spans.count && self->spans.items[required].family != ENGINE_EFFECT) {
        required++;
    }
    if (spans < required || spans > self->spans.count) { return STATUS_CORRUPT; }
    buf_reset(&self->meta);
    const enum status st = buf_append(&self->meta, meta);
    return st == STATUS_OK ? r->status : st;
}

static bool is_in_place(const struct snapshot_ingest *self, uint32_t span, struct slice key) {
    if (span >= self->spans.count) { return false; }
    const struct snapshot__span *own = &self->spans.items[span];
    if (slice_compare(key, bytes_slice(own->start)) < 0 ||
        slice_compare(key, bytes_slice(own->end)) >= 0) {
        MARK("snapshot.outside_its_span");
        return false;
    }
    if (self->count == 0) { return true; }
    return span > self->last_span ||
           (span == self->last_span && slice_compare(key, buf_slice(&self->last_key)) > 0);
}

// Opens what lies here already, from behind the last record taken on.
static void stock_open(struct snapshot__stock *out, struct snapshot_ingest *self,
                       struct engine_batch *batch) {
    *out = (struct snapshot__stock){.engine = self->engine,
                                    .batch = batch,
                                    .cleared = self->cleared,
                                    .spans = &self->spans,
                                    .stage = self->stage.engine != NULL ? &self->stage : NULL};
    const struct slice last = buf_slice(&self->last_key);
    snapshot__stock_open(out, self->on_empty ? self->spans.count : self->last_span, last);
}

// --- Chunks

static enum status take_record(struct snapshot_ingest *self, struct snapshot__stock *stock,
                               uint32_t span, struct codec_reader *r) {
    const struct slice key = codec_get_slice(r, SNAPSHOT_KEY_SIZE_MAX);
    const struct slice value = codec_get_slice(r, codec_remaining(r));
    if (r->status != STATUS_OK || !is_in_place(self, span, key)) { return STATUS_CORRUPT; }
    enum status st = self->check(self->ctx, span, key, value);
    if (st != STATUS_OK) { return st; }
    if (self->seen != NULL) { self->seen(self->ctx, span, key, value); }
    snapshot__stock_take(stock, span, key, value);
    self->sum = snapshot__sum(self->sum, span, key, value);
    self->count++;
    self->last_span = span;
    buf_reset(&self->last_key);
    return buf_append(&self->last_key, key);
}

// The records, and what ends the chunk.
static enum status take_body(struct snapshot_ingest *self, struct snapshot__stock *stock,
                             struct codec_reader *r, bool *out_last) {
    for (;;) {
        const uint8_t tag = codec_get_u8(r);
        if (r->status != STATUS_OK) { return STATUS_CORRUPT; }
        if (tag == SNAPSHOT_CHUNK_ENDS) { break; }
        if (tag == SNAPSHOT_STREAM_ENDS) {
            *out_last = true;
            const uint64_t count = codec_get_u64(r);
            const uint64_t sum = codec_get_u64(r);
            const bool differs = count != self->count || sum != self->sum;
            if (differs && !MUTANT(CHUNK_UNCHECKED)) {
                MARK("snapshot.of_another_export");
                return STATUS_CORRUPT;
            }
            snapshot__stock_remove_before(stock, self->spans.count, SLICE_EMPTY);
            break;
        }
        const enum status st = take_record(self, stock, tag - 1u, r);
        if (st != STATUS_OK) { return st; }
    }
    return stock->status == STATUS_OK ? take_tail(self, r) : stock->status;
}

// The payload of a chunk or of one in brief, behind its head.
static enum status open_payload(struct snapshot_ingest *self, struct slice sealed, uint8_t kind,
                                struct codec_reader *r) {
    uint8_t version = 0;
    uint8_t own_kind = 0;
    struct slice payload;
    const enum status st = codec_open(sealed, SNAPSHOT_VERSION, &version, &own_kind, &payload);
    if (st != STATUS_OK) { return st; }
    if (own_kind != kind || version == 0) { return STATUS_CORRUPT; }
    codec_reader_init(r, payload);
    return take_head(self, r);
}

static enum status take_plain(struct snapshot_ingest *self, struct slice chunk,
                              struct engine_batch *batch, bool *out_last) {
    struct codec_reader r;
    struct snapshot__stock stock;
    enum status st = open_payload(self, chunk, self->kind, &r);
    if (st != STATUS_OK) { return st; }
    stock_open(&stock, self, batch);
    st = take_body(self, &stock, &r, out_last);
    snapshot__stock_close(&stock);
    return st;
}

static enum status take_chunk(struct snapshot_ingest *self, struct slice chunk,
                              struct engine_batch *batch, bool *out_last) {
    if (chunk.size == 0 || chunk.data[0] != SNAPSHOT_VERSION_COMPRESSED) {
        return take_plain(self, chunk, batch, out_last);
    }
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload;
    struct buf plain;
    buf_init(&plain, SNAPSHOT_EXPANDED_SIZE_MAX);
    enum status st = codec_open(chunk, SNAPSHOT_VERSION_COMPRESSED, &version, &kind, &payload);
    if (st == STATUS_OK) {
        st = kind == self->kind ? snapshot__expand(payload, &plain) : STATUS_CORRUPT;
    }
    if (st == STATUS_OK) { st = take_plain(self, buf_slice(&plain), batch, out_last); }
    buf_deinit(&plain);
    return st;
}

enum status snapshot_ingest_compare(struct snapshot_ingest *self, struct slice chunk,
                                    struct engine_batch *batch) {
    const bool has_ended = self->phase == COMPLETE || self->phase == FAILED;
    bool last = false;
    const enum status st = has_ended ? STATUS_CORRUPT : take_chunk(self, chunk, batch, &last);
    if (st != STATUS_OK) {
        engine_batch_clear(batch);
        self->phase = FAILED;
        return st;
    }
    self->number++;
    self->compared_count++;
    self->phase = last ? COMPLETE : EXPECTS_MORE;
    return STATUS_OK;
}

enum status snapshot_ingest_write(struct snapshot_ingest *self, struct engine_batch *batch) {
    enum status st = self->write_failed ? STATUS_CORRUPT : STATUS_OK;
    if (st == STATUS_OK && engine_batch_count(batch) > 0) {
        st = engine_write(self->engine, batch, false);
    }
    engine_batch_clear(batch);
    self->write_failed = st != STATUS_OK;
    self->written_count += st == STATUS_OK;
    return st;
}

enum status snapshot_ingest_chunk(struct snapshot_ingest *self, struct slice chunk) {
    const enum status st = snapshot_ingest_compare(self, chunk, self->batch);
    return st == STATUS_OK ? snapshot_ingest_write(self, self->batch) : st;
}

// --- Chunks in brief

struct brief {
    bool last;
    bool empty;  // no record in it
    uint32_t span;
    struct slice key;
    uint64_t count;
    uint64_t sum;
};

static enum status read_brief(struct snapshot_ingest *self, struct codec_reader *r,
                              struct brief *out) {
    const uint8_t tag = codec_get_u8(r);
    const uint8_t span = codec_get_u8(r);
    *out = (struct brief){.last = tag == SNAPSHOT_STREAM_ENDS, .empty = span == 0};
    out->span = out->empty ? 0 : span - 1u;
    out->key = codec_get_slice(r, SNAPSHOT_KEY_SIZE_MAX);
    out->count = codec_get_u64(r);
    out->sum = codec_get_u64(r);
    const enum status st = take_tail(self, r);
    if (st != STATUS_OK) { return st; }
    if (!out->last && tag != SNAPSHOT_CHUNK_ENDS) { return STATUS_CORRUPT; }
    return out->empty || is_in_place(self, out->span, out->key) ? STATUS_OK : STATUS_CORRUPT;
}

// Goes over the stretch of a chunk, at most over as many records as it has and one.
static enum state_brief compare(const struct snapshot_ingest *self, const struct brief *brief,
                                struct snapshot__stock *stock) {
    uint64_t count = self->count;
    uint64_t sum = self->sum;
    if (!snapshot__stock_has(stock) && !(brief->last && brief->empty)) { return STATE_ABSENT; }
    for (; snapshot__stock_has(stock) && count <= brief->count; snapshot__stock_next(stock)) {
        const bool inside =
            brief->last ||
            (!brief->empty && snapshot__stock_compare(stock, brief->span, brief->key) <= 0);
        if (!inside) { break; }
        if (self->seen != NULL && !MUTANT(BRIEF_HIDES_LOCKS)) {
            self->seen(self->ctx, stock->span, stock->key, stock->value);
        }
        sum = snapshot__sum(sum, stock->span, stock->key, stock->value);
        count++;
    }
    return count == brief->count && sum == brief->sum ? STATE_SAME : STATE_DIFFERS;
}

enum status snapshot_ingest_brief(struct snapshot_ingest *self, struct slice sealed,
                                  enum state_brief *out) {
    struct codec_reader r;
    struct brief brief;
    struct snapshot__stock stock;
    if (self->phase == COMPLETE || self->phase == FAILED) { return STATUS_CORRUPT; }
    enum status st = open_payload(self, sealed, (uint8_t)(self->kind | SNAPSHOT_BRIEF), &r);
    if (st == STATUS_OK) { st = read_brief(self, &r, &brief); }
    if (st == STATUS_OK) {
        stock_open(&stock, self, NULL);
        *out = compare(self, &brief, &stock);
        if (stock.status == STATUS_NOT_CACHED) {
            *out = STATE_DIFFERS;
        } else {
            st = stock.status;
        }
        snapshot__stock_close(&stock);
    }
    if (st != STATUS_OK) { self->phase = FAILED; }
    if (MUTANT(SNAPSHOT_PART_UNCOMPARED) && *out == STATE_DIFFERS) { *out = STATE_SAME; }
    if (st != STATUS_OK || *out != STATE_SAME) { return st; }
    self->count = brief.count;
    self->sum = brief.sum;
    self->number++;
    self->phase = brief.last ? COMPLETE : EXPECTS_MORE;
    if (brief.empty) { return STATUS_OK; }
    self->last_span = brief.span;
    buf_reset(&self->last_key);
    return buf_append(&self->last_key, brief.key);
}
