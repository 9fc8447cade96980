// SPDX-License-Identifier: Apache-2.0
// A shard is swept when its horizon has passed something written: at most four times in one
// retention, and once more behind its last write. The same holds for outcomes and their day.
//
// A sweep also notes the expiries that lie ahead of its GC threshold. They schedule further sweeps,
// just as rarely, and keep the GC threshold of an idle shard advancing (apply_frontier_due).
#include "txn/apply/apply_sweep.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "storage/mvcc/mvcc_gc.h"
#include "storage/spans/spans.h"
#include "txn/apply/apply_home.h"

#include <string.h>

enum {
    SWEEPS_PER_PERIOD = 4,
    SEGMENT_SIZE = 64 << 20,
    // A compaction rewrites whole files. Less garbage waits for the store's own ones.
    DEAD_COUNT_MIN = 4096,
    DEAD_SIZE_MIN = 1 << 20,
    DEAD_SHARE = 8,
    URGENT_DEAD_SHARE = 100,
    BEHIND_SHARE = 2,
    UNFORGOTTEN_MAX = 16384,  // the next sweep finds the rest
};

struct apply_sweep {
    struct engine *engine;
    struct shard_id shard;
    struct apply__spans spans;  // points into itself
    bool wanted[APPLY_SPAN_COUNT];
    struct apply__age age;
    struct mvcc_sieve sieve;
    uint32_t span;
    struct bytes *next;  // NULL = the start of the span
    struct buf row;      // the latest version's key, without its timestamp
    bool row_expired;    // that version had expired at the GC threshold
    struct hlc_ts expiry_first;
    struct hlc_ts expiry_last;
    struct hlc_ts expiry_bound;  // of all versions; HLC_MAX after a read error
    bool has_shares;
    bool is_urgent;
    bool defers_small;
    bool again[APPLY_SPAN_COUNT];  // its compaction has failed, or was deferred
    uint64_t life;                 // of the shard; 0 = it had no state
    struct command_census census;
    struct apply_unforgotten *unforgotten;
    uint32_t unforgotten_count;
    uint32_t unforgotten_capacity;
};

// --- Which shard is due ---

static bool has_passed(struct hlc_ts horizon, struct hlc_ts due) {
    return due.v != 0 && !hlc_before(horizon, due);
}

static bool versions_are_due(const struct apply_shard *shard) {
    const struct apply_garbage *garbage = &shard->garbage;
    return has_passed(garbage->flushed.gc, garbage->versions_due) ||
           has_passed(garbage->flushed.gc, garbage->expiry_due) ||
           (garbage->is_urgent && !garbage->versions_compacted && garbage->flushed.gc.v != 0);
}

static bool effects_are_due(const struct apply *self, const struct apply_shard *shard) {
    if (shard->garbage.is_urgent) { return !shard->garbage.effects_compacted; }
    return self->disk_is_full && !shard->garbage.effects_swept && !shard->hollow &&
           shard->range_start != NULL;
}

static bool outcomes_are_due(const struct apply *self, const struct apply_shard *shard) {
    const struct apply_garbage *garbage = &shard->garbage;
    return garbage->outcomes_due.v != 0 &&
           apply__is_old(self->kept_us, garbage->outcomes_due, garbage->flushed.aging);
}

static bool is_due(const struct apply *self, const struct apply_shard *shard) {
    return versions_are_due(shard) || outcomes_are_due(self, shard) || effects_are_due(self, shard);
}

void apply_sweep_urge(struct apply *self, struct shard_id id) {
    struct apply_shard *shard = apply__find(self, id);
    if (shard != NULL && !shard->hollow && shard->range_start != NULL) {
        shard->garbage.is_urgent = true;
    }
}

void apply_sweep_set_full(struct apply *self, bool is_full) {
    self->flushed_since |= is_full && !self->disk_is_full;  // an idle node does not flush again
    self->disk_is_full = is_full;
}

void apply_sweep_set_pause(struct apply *self, bool pauses) {
    self->flushed_since |= self->sweeps_pause && !pauses;
    self->sweeps_pause = pauses;
}

bool apply_sweep_needs_flush(struct apply *self) {
    for (const struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        if (effects_are_due(self, it)) { return true; }
        const struct hlc_ts gc = it->held.gc;
        if (!it->hollow && hlc_before(it->garbage.flushed.gc, gc) &&
            (has_passed(gc, it->garbage.versions_due) || has_passed(gc, it->garbage.expiry_due))) {
            return true;
        }
    }
    return false;
}

// Lists the shards whose sweep a flush has made due. Each has its turn before any has a second.
static void list_due(struct apply *self) {
    if (self->unswept_count > 0 || !self->flushed_since) { return; }
    self->flushed_since = false;
    for (const struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        if (!is_due(self, it)) { continue; }
        self->unswept = mem_realloc(self->unswept, (self->unswept_count + 1) * sizeof(it->id));
        self->unswept[self->unswept_count++] = it->id;
    }
    self->sweep_rounds++;
}

static struct hlc_ts next_due(const struct apply_garbage *garbage, struct hlc_ts horizon) {
    if (!hlc_before(horizon, garbage->newest)) { return HLC_ZERO; }
    const uint64_t period = garbage->flushed.timestamp.v - horizon.v;
    return hlc_smaller(garbage->newest, (struct hlc_ts){horizon.v + period / SWEEPS_PER_PERIOD});
}

static struct apply_sweep *sweep_of(struct apply *self, struct apply_shard *shard) {
    struct apply_garbage *garbage = &shard->garbage;
    struct apply_sweep *sweep = mem_alloc(sizeof(*sweep));
    sweep->engine = spans_store(self->engine);
    sweep->shard = shard->id;
    sweep->life = shard->hollow ? 0 : apply_life(self, shard->id);
    apply__spans(shard, &sweep->spans);
    sweep->age = apply__age_of(self, shard, garbage->flushed.aging);
    sweep->age.watermark = garbage->flushed.watermark;
    (void)bytes_ref(sweep->age.start);
    (void)bytes_ref(sweep->age.end);
    buf_init(&sweep->row, MVCC_KEY_SIZE_MAX);
    if (versions_are_due(shard)) {
        ASSERT(garbage->flushed.gc.v != 0);
        ASSERT(!hlc_before(shard->held.gc, garbage->flushed.gc));
        sweep->wanted[APPLY_SPAN_VERSIONS] = true;
        sweep->sieve.gc = sweep->census.gc = garbage->flushed.gc;
        garbage->versions_due = next_due(garbage, garbage->flushed.gc);
        garbage->versions_compacted = garbage->is_urgent;
    }
    if (outcomes_are_due(self, shard)) {
        sweep->wanted[APPLY_SPAN_OUTCOMES] = sweep->wanted[APPLY_SPAN_RECEIPTS] = true;
        sweep->wanted[APPLY_SPAN_TXNS] = shard->closed_count == 0 && !garbage->flushed.has_closed;
        const uint64_t kept = hlc_add_us(HLC_ZERO, self->kept_us).v;
        ASSERT(garbage->flushed.aging.v > kept);
        garbage->outcomes_due =
            next_due(garbage, (struct hlc_ts){garbage->flushed.aging.v - kept - 1});
    }
    sweep->wanted[APPLY_SPAN_EFFECTS] = effects_are_due(self, shard);
    garbage->effects_swept |= sweep->wanted[APPLY_SPAN_EFFECTS];
    sweep->is_urgent = garbage->is_urgent;
    sweep->defers_small = self->sweeps_pause && !self->disk_is_full;
    garbage->effects_compacted |= garbage->is_urgent;
    garbage->is_urgent = false;
    return sweep;
}

struct apply_sweep *apply_sweep_begin(struct apply *self) {
    for (list_due(self); self->unswept_count > 0; list_due(self)) {
        // The order varies, because the first small compaction may defer all the others.
        struct shard_id *next =
            &self->unswept[hash64_u64(self->sweep_rounds) % self->unswept_count];
        struct apply_shard *shard = apply__shard(self, *next);
        *next = self->unswept[--self->unswept_count];
        if (is_due(self, shard)) { return sweep_of(self, shard); }
    }
    return NULL;
}

static void keep_expiries(const struct apply_sweep *sweep, struct apply_garbage *garbage) {
    // A partial sweep may have missed the last expiry, whose key would then stay on disk.
    ASSERT(apply_sweep_is_over(sweep));
    ASSERT(!hlc_before(sweep->expiry_last, sweep->expiry_first));
    const struct hlc_ts gc = sweep->census.gc;
    const struct hlc_ts rested = {gc.v + (sweep->age.now.v - gc.v) / SWEEPS_PER_PERIOD};
    garbage->expiry_last = sweep->expiry_last;
    garbage->expiry_due = hlc_smaller(hlc_larger(sweep->expiry_first, rested), sweep->expiry_last);
    ASSERT_IF(sweep->expiry_last.v != 0, garbage->expiry_due.v != 0);
}

// The shard was split under the sweep: each piece may hold what it has found.
static void share_expiries(struct apply *self, const struct apply_sweep *sweep) {
    const struct slice end = bytes_slice(sweep->age.end);
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        if (it->range_start == NULL) { continue; }
        const struct slice start = bytes_slice(it->range_start);
        if (slice_compare(start, bytes_slice(sweep->age.start)) >= 0 &&
            (end.size == 0 || slice_compare(start, end) < 0)) {
            keep_expiries(sweep, &it->garbage);
        }
    }
}

// No further write may come to make the shard due again.
static void schedule_retry(struct apply *self, const struct apply_sweep *sweep,
                           struct apply_garbage *garbage) {
    const struct hlc_ts overdue = {1};
    for (uint32_t span = 0; span < APPLY_SPAN_COUNT; span++) {
        if (!sweep->again[span]) { continue; }
        if (span == APPLY_SPAN_EFFECTS) {
            garbage->effects_swept = garbage->effects_compacted = false;
        } else {
            *(span == APPLY_SPAN_VERSIONS ? &garbage->versions_due : &garbage->outcomes_due) =
                overdue;
        }
        self->flushed_since |= !self->sweeps_pause || self->disk_is_full;
    }
}

void apply_on_unforgotten(struct apply *self, struct apply_unforgotten_sink sink) {
    self->unforgotten = sink;
}

void apply_sweep_end(struct apply *self, struct apply_sweep *sweep) {
    struct apply_shard *shard = apply__shard(self, sweep->shard);
    schedule_retry(self, sweep, &shard->garbage);
    const bool complete = apply_sweep_is_over(sweep) && sweep->census.gc.v != 0;
    if (complete && shard->range_end == sweep->age.end) {
        shard->garbage.census = sweep->census;
        keep_expiries(sweep, &shard->garbage);
    } else if (complete && sweep->expiry_last.v != 0) {
        share_expiries(self, sweep);
    }
    if (complete && sweep->life == apply_life(self, shard->id) &&
        !hlc_equal(sweep->expiry_bound, HLC_MAX)) {
        shard->expiry_bound = hlc_larger(shard->expiry_bound, sweep->expiry_bound);
        shard->has_shares |= sweep->has_shares;
        shard->expiry_bound_known = true;
    }
    for (uint32_t i = 0; i < sweep->unforgotten_count && self->unforgotten.report != NULL; i++) {
        self->unforgotten.report(self->unforgotten.ctx, &sweep->unforgotten[i]);
    }
    mem_free(sweep->unforgotten);
    bytes_unref(sweep->age.start);
    bytes_unref(sweep->age.end);
    bytes_unref(sweep->next);
    buf_deinit(&sweep->row);
    mem_free(sweep);
}

// --- One segment ---

struct segment {
    uint64_t size;
    uint64_t dead_size;
    uint64_t dead_count;
    bool has_delete;
    struct buf first;  // of the dead records
    struct buf last;
};

static void keep_key(struct buf *out, struct slice key) {
    buf_reset(out);
    (void)!buf_append(out, key);  // no record has a longer key
}

static bool version_counts(struct apply_sweep *self, struct segment *segment, struct slice key,
                           struct slice value) {
    struct mvcc_version version = {0};
    if (key.size <= ENGINE_VERSION_SUFFIX_SIZE) { return true; }
    const struct slice row = slice_make(key.data, key.size - ENGINE_VERSION_SUFFIX_SIZE);
    const bool newest = !slice_equal(row, buf_slice(&self->row));
    const bool deletes = mvcc_version_decode(value, mvcc_key_ts(key), &version) == STATUS_OK &&
                         version.kind == MVCC_DELETE && !version.retained;
    self->expiry_bound = hlc_larger(self->expiry_bound, version.expires);
    if (version.meta.size > 0 && !self->has_shares) {
        self->has_shares = apply__has_shares(key, &version);
    }
    if (newest) {
        keep_key(&self->row, row);
        self->row_expired = false;
    }
    if (!mvcc_sieve_counts(&self->sieve, key, value)) {
        // An expired version that hides no other goes in the first pass.
        segment->has_delete = segment->has_delete || deletes || self->row_expired;
        self->row_expired = has_passed(self->sieve.gc, version.expires);
        return false;
    }
    if (newest) {
        self->expiry_first = mvcc_sooner(self->expiry_first, version.expires);
        self->expiry_last = hlc_larger(self->expiry_last, version.expires);
    }
    const bool alive = newest && !deletes && !has_passed(self->age.now, version.expires);
    *(alive ? &self->census.alive : &self->census.history) += key.size + value.size;
    return true;
}

static bool record_counts(struct apply_sweep *self, struct slice key, struct slice value) {
    if (apply__is_forgotten(&self->age, key.data[0], value)) { return false; }
    struct apply_unforgotten found = {.shard = self->shard};
    if (key.data[0] == APPLY_LOCAL_TXN && key.size == APPLY_OUTCOME_KEY_SIZE &&
        self->unforgotten_count < UNFORGOTTEN_MAX &&
        apply__is_unforgotten(&self->age, value, &found)) {
        memcpy(found.txn.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(found.txn.v));
        ARRAY_RESERVE(self->unforgotten, self->unforgotten_count, self->unforgotten_capacity, 1);
        self->unforgotten[self->unforgotten_count++] = found;
    }
    return true;
}

static void walk(struct apply_sweep *self, const struct snapshot_span *span, struct segment *out) {
    ASSERT(span->family != ENGINE_EFFECT);  // outbox messages never age out
    struct engine_cursor *cursor =
        engine_cursor_create_below(self->engine, span->family, span->end);
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    engine_cursor_seek(cursor, self->next != NULL ? bytes_slice(self->next) : span->start);
    bytes_unref(self->next);
    self->next = NULL;
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        if (slice_compare(key, span->end) >= 0) { break; }
        if (out->size >= SEGMENT_SIZE) {
            self->next = bytes_copy(key);
            break;
        }
        out->size += key.size + value.size;
        if (span->family == ENGINE_VERSION ? version_counts(self, out, key, value)
                                           : record_counts(self, key, value)) {
            continue;
        }
        if (out->dead_count++ == 0) { keep_key(&out->first, key); }
        keep_key(&out->last, key);
        out->dead_size += key.size + value.size;
    }
    if (engine_cursor_status(cursor) != STATUS_OK) { self->expiry_bound = HLC_MAX; }
    engine_cursor_destroy(cursor);
}

static bool is_dead(const struct segment *segment) {
    return (segment->dead_count >= DEAD_COUNT_MIN || segment->dead_size >= DEAD_SIZE_MIN) &&
           segment->dead_size >= segment->size / DEAD_SHARE;
}

// Live messages count uncompressed, so this may underestimate the garbage.
static bool is_mostly_removed(const struct apply_sweep *self, const struct snapshot_span *span,
                              uint64_t stored_size) {
    if (stored_size < DEAD_SIZE_MIN) { return false; }
    struct engine_cursor *cursor =
        engine_cursor_create_below(self->engine, span->family, span->end);
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    uint64_t live_size = 0;
    for (engine_cursor_seek(cursor, span->start);
         live_size < stored_size / 2 && engine_cursor_valid(cursor) &&
         slice_compare(engine_cursor_key(cursor), span->end) < 0;
         engine_cursor_next(cursor)) {
        live_size += engine_cursor_key(cursor).size + engine_cursor_value(cursor).size;
    }
    engine_cursor_destroy(cursor);
    return live_size < stored_size / 2;
}

// Returns whether the segment is worth a compaction.
static bool examine(struct apply_sweep *self, const struct snapshot_span *span,
                    struct segment *out) {
    if (span->family == ENGINE_EFFECT) {  // a cursor does not show removed messages
        keep_key(&out->first, span->start);
        keep_key(&out->last, span->end);
        out->size = engine_approximate_size(self->engine, span->family, span->start, span->end);
        return self->is_urgent ? out->size > 0 : is_mostly_removed(self, span, out->size);
    }
    walk(self, span, out);
    return is_dead(out) || (self->is_urgent && span->family == ENGINE_VERSION &&
                            out->dead_size > out->size / URGENT_DEAD_SHARE);
}

struct apply_sweep_segment apply_sweep_step(struct apply_sweep *sweep) {
    ASSERT(!apply_sweep_is_over(sweep));
    const struct snapshot_span *span = &sweep->spans.items[sweep->span];
    struct segment segment = {0};
    buf_init(&segment.first, MVCC_KEY_SIZE_MAX);
    buf_init(&segment.last, MVCC_KEY_SIZE_MAX);
    bool failed = false;
    uint32_t pause_s = 0;
    const bool is_first = sweep->next == NULL;
    const bool is_worth = sweep->wanted[sweep->span] && examine(sweep, span, &segment);
    // Only a small span starts a pause, so larger ones cannot prolong it forever.
    const bool is_small = is_first && segment.size < ENGINE_SMALL_RANGE_SIZE;
    const bool defers = is_worth && is_small && sweep->defers_small;
    sweep->again[sweep->span] |= defers;
    if (is_worth && !defers) {
        struct engine_pressure before;
        struct engine_pressure after;
        engine_pressure(sweep->engine, &before);
        // Deletes go in a second pass, behind the versions that they hide.
        for (int pass = segment.has_delete ? 2 : 1; pass > 0; pass--) {
            engine_compact(sweep->engine, span->family, buf_slice(&segment.first),
                           buf_slice(&segment.last));
        }
        engine_pressure(sweep->engine, &after);
        pause_s = is_small ? engine_compaction_pause_s(&before, &after) : 0;
        // The errors may be those of other compactions, which keep failing on a full disk.
        const bool has_errors = after.background_errors != before.background_errors;
        sweep->again[sweep->span] |= has_errors;
        failed = has_errors && after.files_size >= before.files_size;
    } else if (span->family == ENGINE_VERSION) {
        sweep->census.dead += segment.dead_size;
    }
    if (sweep->next == NULL) { sweep->span++; }
    buf_deinit(&segment.first);
    buf_deinit(&segment.last);
    return (struct apply_sweep_segment){
        .size = segment.size,
        .pause_s = pause_s,
        .failed = failed,
        .is_behind = is_dead(&segment) && segment.dead_size >= segment.size / BEHIND_SHARE,
    };
}

bool apply_sweep_is_over(const struct apply_sweep *sweep) {
    return sweep->span == sweep->spans.count;
}
