// SPDX-License-Identifier: Apache-2.0
// Encoding, for each span: slice end | vector | baseline.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard.h"
#include "txn/crdt/crdt.h"

static struct slice nearer_end(struct slice a, struct slice b) {
    return a.size > 0 && shard_before_end(a, b) ? a : b;
}

void crdt_progress_deinit(struct crdt_progress *self) {
    bytes_unref(self->encoded);
    mem_free(self->spans);
    *self = (struct crdt_progress){0};
}

enum status crdt_progress_load(struct crdt_progress *self, struct slice encoded, uint32_t home,
                               struct hlc_ts at) {
    static const uint8_t initial[] = {0, 0, 0};
    struct crdt_progress next = {
        .encoded = bytes_copy(encoded.size > 0 ? encoded : slice_make(initial, sizeof(initial))),
        .home = home};
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(next.encoded));
    uint32_t capacity = 0;
    struct slice start = SLICE_EMPTY;
    do {
        ARRAY_RESERVE(next.spans, next.count, capacity, 1);
        struct crdt_span *span = &next.spans[next.count++];
        span->end = codec_get_slice(&r, SHARD_USER_KEY_SIZE_MAX);
        crdt_vector_decode(&r, &span->vector);
        crdt_vector_decode(&r, &span->baseline);
        span->vector.of[home] = at;
        if (!shard_before_end(start, span->end)) { codec_fail(&r); }
        start = span->end;
    } while (r.status == STATUS_OK && start.size > 0);
    const enum status st = codec_finish(&r);
    crdt_progress_deinit(st == STATUS_OK ? self : &next);
    if (st == STATUS_OK) { *self = next; }
    return st;
}

bool crdt_progress_is_uniform(struct slice encoded) {
    return encoded.size == 0 || encoded.data[0] == 0;
}

static const struct crdt_span *span_at(const struct crdt_progress *self, struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, !shard_before_end(key, self->spans[at].end));
    return &self->spans[at];
}

const struct crdt_vector *crdt_progress_at(const struct crdt_progress *self,
                                           struct slice user_key) {
    return &span_at(self, user_key)->vector;
}

struct crdt_vector crdt_progress_min(const struct crdt_progress *self) {
    struct crdt_vector min = self->spans[0].vector;
    for (uint32_t i = 1; i < self->count; i++) {
        for (uint32_t home = 0; home < SHARD_HOME_NUMBERS; home++) {
            min.of[home] = hlc_smaller(min.of[home], self->spans[i].vector.of[home]);
        }
    }
    return min;
}

// Returns the homes for which a baseline of `self` is above the other's baseline, or else its
// vector.
static uint32_t baselines_above(const struct crdt_progress *self, const struct crdt_progress *other,
                                bool of_baseline) {
    uint32_t homes = 0;
    struct slice key = SLICE_EMPTY;
    do {
        struct crdt_span span = *span_at(self, key);
        const struct crdt_span *limit = span_at(other, key);
        crdt_vector_drop_known(&span.baseline, of_baseline ? &limit->baseline : &limit->vector);
        homes |= crdt_vector_homes(&span.baseline);
        key = nearer_end(span.end, limit->end);
    } while (key.size > 0);
    return homes;
}

uint32_t crdt_progress_below_baseline(const struct crdt_progress *self,
                                      const struct crdt_progress *sender) {
    return baselines_above(sender, self, false);
}

bool crdt_progress_baseline_rose(const struct crdt_progress *self,
                                 const struct crdt_progress *earlier) {
    return baselines_above(self, earlier, true) != 0;
}

// --- Updates ---

struct update {
    const struct crdt_progress *sender;
    struct slice start;
    struct slice end;
    bool is_scan;
};

// Returns the longest span from `key` on that the update treats alike.
static struct crdt_span updated_span(const struct crdt_progress *self, const struct update *update,
                                     struct slice key) {
    struct crdt_span span = *span_at(self, key);
    if (slice_compare(key, update->start) < 0) {
        span.end = nearer_end(span.end, update->start);
    } else if (shard_before_end(key, update->end)) {
        struct crdt_span gained = *span_at(update->sender, key);
        span.end = nearer_end(span.end, nearer_end(gained.end, update->end));
        crdt_vector_drop_known(&gained.vector, &span.vector);
        crdt_vector_raise(&span.vector, &gained.vector);
        if (update->is_scan) { crdt_vector_raise(&span.baseline, &gained.vector); }
    }
    span.vector.of[self->home] = HLC_ZERO;
    return span;
}

static void put_span(struct codec_writer *w, const struct crdt_span *span) {
    codec_put_slice(w, span->end);
    crdt_vector_encode(w, &span->vector);
    crdt_vector_encode(w, &span->baseline);
}

static void apply_update(struct crdt_progress *self, const struct update *update) {
    struct buf encoded;
    buf_init(&encoded, BYTES_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    struct crdt_span span = updated_span(self, update, SLICE_EMPTY);
    while (span.end.size > 0) {
        struct crdt_span next = updated_span(self, update, span.end);
        if (crdt_vector_equal(&next.vector, &span.vector)) {
            crdt_vector_raise(&next.baseline, &span.baseline);  // a higher baseline is always safe
        } else {
            put_span(&w, &span);
        }
        span = next;
    }
    put_span(&w, &span);
    if (w.status != STATUS_OK ||
        crdt_progress_load(self, buf_slice(&encoded), self->home, HLC_MAX) != STATUS_OK) {
        FATAL("out of memory for a home's progress");
    }
    buf_deinit(&encoded);
}

void crdt_progress_advance(struct crdt_progress *self, const struct crdt_progress *sender) {
    apply_update(self, &(struct update){.sender = sender});
}

void crdt_progress_scanned(struct crdt_progress *self, const struct crdt_progress *sender,
                           struct slice start, struct slice end) {
    apply_update(self, &(struct update){sender, start, end, true});
}
