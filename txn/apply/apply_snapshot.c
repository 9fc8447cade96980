// SPDX-License-Identifier: Apache-2.0
// Everything that is kept of one shard, as a stream to another replica and back.
//
//   whole at n --ingest_begin--> hollow --ingest ... ingest--> hollow --ingest_end--> whole at m
//
// Each arrow is one batch, and a crash leaves a prefix of the batches: the shard is whole at n, or
// hollow, or whole at m. ingest_begin marks, and forgets the index, before anything of the old
// state changes, so that no half of it can ever pass for a state; ingest_end takes the mark away in
// the batch that names the new index. Between the marks the records are material: storage/snapshot
// replaces what differs, and leaves none that the sender does not have. Should that fail (a block
// that cannot be read, a chunk that is none), the next attempt drops them all first.
//
//   whole at n --stage_begin, ingest ...--> whole at n --stage_seal--> sealed --stage_move ...--> m
//
// That is the way beside the state: a sealed shard is hollow, but its store alone makes it whole.
//
// What a snapshot holds: outcomes, records of transactions, versions, effects. The applied index is
// ingest_end's to say; the largest timestamp, on which the age of outcomes depends, travels in the
// meta, with the frontier and the pins. Versions that do not count are left out.
//
// A compaction that began before may still drop material. That is harmless while the material was
// right and the snapshot is no older, for then the snapshot lacks those records too. Otherwise the
// material is dropped first.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_export.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"
#include "txn/outbox/outbox.h"

#include <assert.h>
#include <string.h>

enum {
    SNAPSHOT_KIND = 'd',
    META_FORMAT = 1,
    META_FORMAT_HELD = 2,  // from cluster version 8 on
    BASE_SIZE_MAX = 1 << 20,
    LEVEL0_FILES_MAX = 12,  // RocksDB slows writers down at 20
};

const struct apply__span_kind apply__span_kinds[APPLY_SPAN_COUNT] = {
    [APPLY_SPAN_OUTCOMES] = {APPLY_LOCAL_OUTCOME, .is_filtered = true, .name = STATE_SPAN_OUTCOMES},
    [APPLY_SPAN_TXNS] = {APPLY_LOCAL_TXN, .is_filtered = true, .name = STATE_SPAN_TRANSACTIONS},
    [APPLY_SPAN_VERSIONS] = {.needs_range = true, .is_filtered = true, .name = STATE_SPAN_ROWS},
    [APPLY_SPAN_EFFECTS] = {.needs_range = true, .name = STATE_SPAN_OUTBOX},
    [APPLY_SPAN_JOURNAL] = {.name = STATE_SPAN_JOURNAL},
    [APPLY_SPAN_RECEIPTS] = {APPLY_LOCAL_RECEIPTS, .is_filtered = true,
                             .name = STATE_SPAN_OUTCOMES},
    [APPLY_SPAN_PREPARED] = {APPLY_LOCAL_PREPARED, .name = STATE_SPAN_TRANSACTIONS},
};

// Sorts before all versions of the key.
static size_t bound(struct slice key, uint8_t out[MVCC_KEY_SIZE_MAX]) {
    return mvcc_key_encode(key, HLC_MAX, out) - ENGINE_VERSION_SUFFIX_SIZE;
}

// Without a range, only the spans that do not depend on one.
static void spans_of(struct shard_id id, struct shard_id space, const struct shard_range *range,
                     struct apply__spans *out) {
    for (uint32_t i = 0; i < APPLY_SPAN_COUNT; i++) {
        const uint8_t kind = apply__span_kinds[i].kind;
        if (kind == 0) { continue; }
        memset(out->id_bounds[i], 0xFF, sizeof(out->id_bounds[i]));
        out->items[i] =
            (struct snapshot_span){ENGINE_LOCAL, apply__shard_key(kind, space, out->id_bounds[i]),
                                   slice_make(out->id_bounds[i], sizeof(out->id_bounds[i]))};
    }
    out->items[APPLY_SPAN_JOURNAL] = (struct snapshot_span){
        .family = ENGINE_LOCAL,
        .start = apply__journal_bound(id, HLC_ZERO, out->journal_low),
        .end = apply__journal_bound(id, HLC_MAX, out->journal_high),
    };
    out->count = APPLY_SPAN_VERSIONS;
    if (range == NULL) { return; }
    const struct slice end = range->end;
    if (end.size > 0 && slice_compare(range->start, end) >= 0) { return; }
    // No encoded key is as large as this many 0xFF.
    memset(out->high, 0xFF, sizeof(out->high));
    const size_t high_size = end.size > 0 ? bound(end, out->high) : sizeof(out->high);
    const struct slice low = slice_make(out->low, bound(range->start, out->low));
    const struct slice high = slice_make(out->high, high_size);
    out->items[APPLY_SPAN_VERSIONS] = (struct snapshot_span){ENGINE_VERSION, low, high};
    out->items[APPLY_SPAN_EFFECTS] = (struct snapshot_span){ENGINE_EFFECT, low, high};
    out->count = APPLY_SPAN_COUNT;
}

void apply__spans(const struct apply_shard *shard, struct apply__spans *out) {
    const struct shard_range range = {shard->epoch, bytes_slice(shard->range_start),
                                      bytes_slice(shard->range_end)};
    spans_of(shard->id, (struct shard_id){shard->space}, shard->range_start != NULL ? &range : NULL,
             out);
}

void apply__erase(struct apply *self, struct slice start, struct slice end) {
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    memset(high, 0xFF, sizeof(high));
    const struct slice from = slice_make(low, bound(start, low));
    const struct slice to = slice_make(high, end.size > 0 ? bound(end, high) : sizeof(high));
    engine_clear(self->engine, self->batch, ENGINE_VERSION, from, to);
    engine_clear(self->engine, self->batch, ENGINE_EFFECT, from, to);
}

// Small shards are cleared key by key, which frees nothing until a compaction comes by, and an idle
// store has none. The engine compacts a range deletion soon.
static void reclaim(struct apply *self, enum engine_family family, struct slice start,
                    struct slice end) {
    ENGINE_MAY_BLOCK("once per erased keyspace");
    enum { SIZE_MIN = 1 << 20 };
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    const struct slice from = slice_make(low, bound(start, low));
    const struct slice to = slice_make(high, bound(end, high));
    if (engine_approximate_size(self->engine, family, from, to) >= SIZE_MIN) {
        engine_remove_range(self->batch, family, from, to);
    }
}

void apply_erase(struct apply *self, struct slice start, struct slice end) {
    ASSERT(end.size > 0);
    apply__erase(self, start, end);
    reclaim(self, ENGINE_VERSION, start, end);
    reclaim(self, ENGINE_EFFECT, start, end);
    apply__write_batch(self);
}

bool apply_has_state(struct apply *self, struct shard_id id) {
    ENGINE_MAY_BLOCK("when a replica opens or is removed");
    static const uint8_t marks[] = {APPLY_LOCAL_APPLIED, APPLY_LOCAL_HOLLOW};
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    bool has = false;
    for (size_t i = 0; i < sizeof(marks) && !has; i++) {
        has = engine_get(self->engine, ENGINE_LOCAL, apply__shard_key(marks[i], id, key),
                         &self->scratch) != STATUS_NOT_FOUND;
    }
    return has;
}

static void forget_index(struct apply *self, struct apply_shard *shard) {
    static const uint8_t marks[] = {APPLY_LOCAL_APPLIED, APPLY_LOCAL_HOLLOW, APPLY_LOCAL_BASE,
                                    APPLY_LOCAL_HELD};
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    apply__followers_erase(self, shard);
    command_held_deinit(&shard->held);
    apply__index_cover(self, shard, (struct apply_coverage){0});
    for (size_t i = 0; i < sizeof(marks); i++) {
        engine_remove(self->batch, ENGINE_LOCAL, apply__shard_key(marks[i], shard->id, key));
    }
}

struct snapshot_stage apply__stage(const struct apply *self, struct shard_id shard) {
    static_assert(SNAPSHOT_STAGE_PREFIX_SIZE == (int)APPLY_SHARD_KEY_SIZE, "one stage a shard");
    struct snapshot_stage stage = {.engine = self->engine};
    (void)apply__shard_key(APPLY_LOCAL_STAGE, shard, stage.prefix);
    return stage;
}

void apply__forget_stage(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    const struct snapshot_stage stage = apply__stage(self, shard->id);
    if (shard->staged) { snapshot_stage_clear(&stage, self->batch); }
    engine_remove(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_SEAL, shard->id, key));
    bytes_unref(shard->move_next);
    shard->move_next = NULL;
    shard->staged = false;
    shard->sealed = 0;
}

void apply__forget_state(struct apply *self, struct apply_shard *shard) {
    apply__forget_stage(self, shard);
    forget_index(self, shard);
}

void apply__drop(struct apply *self, struct apply_shard *shard) {
    struct apply__spans spans;
    apply__forget_state(self, shard);
    apply__filters_revoke(self, shard);
    shard->garbage.used = (struct apply_horizon){0};
    apply__spans(shard, &spans);
    // A shard that was removed before has no range record, so it seems to be in epoch 1 again.
    const bool inherited = !shard->ranged && apply__space_is_inherited(self, shard->id, 1);
    for (uint32_t i = 0; i < APPLY_SPAN_COUNT; i++) {
        if (!apply__has_span(&spans, i) || (inherited && apply__span_kinds[i].kind != 0)) {
            continue;
        }
        const struct snapshot_span *span = &spans.items[i];
        engine_clear(self->engine, self->batch, span->family, span->start, span->end);
        // A page may also hold garbage that the store has dropped.
        miss_cache_forget(self->budget.misses, span->family, span->start, span->end);
    }
}

// A shard whose range is known: without it a snapshot would lack the versions.
struct apply_shard *apply__ranged_shard(struct apply *self, struct shard_id id,
                                        struct apply__spans *out_spans) {
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(shard->range_start != NULL);
    apply__spans(shard, out_spans);
    return shard;
}

// --- Out ---

void apply__span_cursors(struct apply *self, const struct apply_shard *shard,
                         const struct apply__spans *spans, struct engine_cursor **out) {
    out[APPLY_SPAN_OUTCOMES] = apply__space_cursor(self, shard, APPLY_LOCAL_OUTCOME);
    out[APPLY_SPAN_TXNS] = apply__space_cursor(self, shard, APPLY_LOCAL_TXN);
    if (spans->count > APPLY_SPAN_RECEIPTS) {
        out[APPLY_SPAN_RECEIPTS] = apply__space_cursor(self, shard, APPLY_LOCAL_RECEIPTS);
    }
    for (uint32_t i = 0; i < spans->count; i++) {
        const struct snapshot_span *span = &spans->items[i];
        if (out[i] == NULL) {
            out[i] = engine_cursor_create_below(self->engine, span->family, span->end);
        }
        if (self->jobs != NULL) { engine_cursor_reach(out[i], ENGINE_REACH_BULK); }
    }
}

static void meta_encode(const struct apply_shard *shard, struct buf *out) {
    struct command_held held = shard->held;
    if (MUTANT(CEDE_NOT_SENT)) { held.ceded = false; }
    const bool holds = command_held_is_used(&held) && !MUTANT(FRONTIER_NOT_SENT);
    struct codec_writer w;
    buf_init(out, SNAPSHOT_META_SIZE_MAX);
    codec_writer_init(&w, out);
    codec_put_u8(&w, holds ? META_FORMAT_HELD : META_FORMAT);
    codec_put_u64(&w, shard->timestamp.v);
    if (holds) {
        command_held_encode(&w, &held);
        command_held_encode_followers(&w, &held);
    }
    if (w.status != STATUS_OK) { FATAL("out of memory for a snapshot header"); }
}

static struct state_export *port_export_open(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    struct apply__spans spans;
    const struct apply_shard *shard = apply__ranged_shard(self, id, &spans);
    ASSERT(!shard->hollow);
    if (MUTANT(MOVE_FORGETS)) { spans.count = APPLY_SPAN_EFFECTS; }
    const struct snapshot_range range = {self->engine, SNAPSHOT_KIND, spans.items, spans.count};
    struct engine_cursor *cursors[APPLY_SPAN_COUNT] = {0};
    apply__span_cursors(self, shard, &spans, cursors);
    struct buf meta;
    meta_encode(shard, &meta);
    struct state_export *state = snapshot_export_open_with(&range, buf_slice(&meta), cursors);
    buf_deinit(&meta);
    snapshot_export_set_gc(state, shard->held.gc);
    snapshot_export_skip_empty(state);
    return apply__export_of(state);
}

// --- In ---

// Without out_held, the rest behind the timestamp is not looked at.
static enum status meta_decode(struct slice meta, struct hlc_ts *out_timestamp,
                               struct command_held *out_held) {
    struct codec_reader r;
    codec_reader_init(&r, meta);
    const uint8_t format = codec_get_u8(&r);
    if (format != META_FORMAT && format != META_FORMAT_HELD) { return STATUS_CORRUPT; }
    out_timestamp->v = codec_get_u64(&r);
    // HLC_MAX would leave no timestamp for the next command.
    if (!hlc_before(*out_timestamp, HLC_MAX)) { codec_fail(&r); }
    if (format == META_FORMAT) { return codec_finish(&r); }
    if (out_held == NULL) { return r.status; }
    command_held_decode(&r, out_held);
    command_held_decode_followers(&r, out_held);
    return codec_finish(&r);
}

static enum status check_version(struct slice key, struct slice value, struct hlc_ts latest) {
    uint8_t user_key[SHARD_KEY_SIZE_MAX];
    size_t user_key_size = 0;
    struct hlc_ts ts;
    struct mvcc_version version;
    const enum status st = mvcc_key_decode(key, user_key, &user_key_size, &ts);
    if (st != STATUS_OK) { return st; }
    if (hlc_before(latest, ts)) { return STATUS_CORRUPT; }
    return mvcc_version_decode(value, ts, &version);
}

// A prepare becomes locks under the id that the key names.
static enum status check_txn(struct slice key, const struct apply_record *record,
                             struct hlc_ts latest) {
    const struct hlc_ts last = hlc_larger(record->prepared, record->ended);
    if (hlc_before(latest, last)) { return STATUS_CORRUPT; }
    if (record->state != COMMAND_TXN_PREPARED) {
        return key.data[0] == APPLY_LOCAL_TXN ? STATUS_OK : STATUS_CORRUPT;
    }
    struct command_prepare_view prepare;
    const enum status st = command_prepare_decode(record->prepare, &prepare);
    if (st != STATUS_OK) { return st; }
    const uint8_t *id = key.data + APPLY_SHARD_KEY_SIZE;
    return memcmp(id, prepare.txn.v, sizeof(prepare.txn.v)) == 0 ? STATUS_OK : STATUS_CORRUPT;
}

static enum status check_receipts(struct slice set, struct hlc_ts latest) {
    struct codec_reader r;
    codec_reader_init(&r, set);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (hlc_before(latest, it.ended)) { return STATUS_CORRUPT; }
    }
    return set.size > 0 ? r.status : STATUS_CORRUPT;
}

// Each record as the code that reads it later wants it: that code ends the process when it meets
// anything else.
static enum status check_record(void *ctx, uint32_t span, struct slice key, struct slice value) {
    const struct apply_ingest *ingest = ctx;
    struct command_outcome outcome;
    struct apply_record record;
    struct hlc_ts latest;
    const enum status st = meta_decode(snapshot_ingest_meta(ingest->stream), &latest, NULL);
    if (st != STATUS_OK) { return st; }
    if (apply__span_kinds[span].kind != 0 && key.size != APPLY_OUTCOME_KEY_SIZE) {
        return STATUS_CORRUPT;
    }
    switch (span) {
    case APPLY_SPAN_RECEIPTS:
        return check_receipts(value, latest);
    case APPLY_SPAN_OUTCOMES:
        return apply__outcome_decode(value, &outcome);
    case APPLY_SPAN_TXNS:
    case APPLY_SPAN_PREPARED:
        if (apply__record_decode(value, &record) != STATUS_OK) { return STATUS_CORRUPT; }
        return check_txn(key, &record, latest);
    case APPLY_SPAN_EFFECTS:
        return outbox_record_check(key, value, latest);
    case APPLY_SPAN_JOURNAL:
        return apply__journal_decode(key, value, &(struct apply__journal_entry){0});
    default:
        ASSERT(span == APPLY_SPAN_VERSIONS);
        return check_version(key, value, latest);
    }
}

void apply__put_hollow(struct apply *self, struct shard_id id) {
    static const uint8_t mark[] = {APPLY_LOCAL_FORMAT};
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    engine_put(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_HOLLOW, id, key),
               slice_make(mark, sizeof(mark)));
}

void apply__set_hollow(struct apply *self, struct apply_shard *shard) {
    ASSERT(shard->digest == NULL);
    apply__filters_revoke(self, shard);
    if (shard->closed_count > 0 || shard->receipts.count > 0) {
        apply__spaces_leave(self, shard);
        apply__range_put(self, shard);
    }
    apply__put_hollow(self, shard->id);
    shard->hollow = true;
    shard->applied = 0;
    shard->timestamp = (struct hlc_ts){0};
    apply__locks_clear(self, shard);
    apply__forget(self, shard);
}

void apply__become_hollow(struct apply *self, struct apply_shard *shard) {
    apply__set_hollow(self, shard);
    apply__write_batch(self);
}

static void note_transaction(void *ctx, uint32_t span, struct slice key, struct slice value) {
    struct apply_ingested *seen = &((struct apply_ingest *)ctx)->seen;
    struct apply_record record;
    if (apply__span_kinds[span].kind == 0 || key.size != APPLY_OUTCOME_KEY_SIZE) { return; }
    const uint8_t *id = key.data + APPLY_SHARD_KEY_SIZE;
    seen->has_legacy |= span == APPLY_SPAN_OUTCOMES || span == APPLY_SPAN_TXNS;
    seen->has_receipts |= span == APPLY_SPAN_RECEIPTS;
    if (span == APPLY_SPAN_RECEIPTS && memcmp(id, seen->largest.v, sizeof(seen->largest.v)) > 0) {
        memcpy(seen->largest.v, id, sizeof(seen->largest.v));
    }
    if ((span == APPLY_SPAN_TXNS || span == APPLY_SPAN_PREPARED) &&
        apply__record_decode(value, &record) == STATUS_OK && record.state == COMMAND_TXN_PREPARED &&
        buf_append(&seen->prepared_keys, key) != STATUS_OK) {
        FATAL("out of memory for the locks of a snapshot");
    }
}

static void start_ingest(struct apply_shard *shard, const struct snapshot_range *range) {
    apply__ingest_start(shard, range, check_record);
    snapshot_ingest_observe(shard->ingest->stream, note_transaction);
}

static void port_ingest_begin(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    struct apply__spans spans;
    struct apply_shard *shard = apply__ranged_shard(self, id, &spans);
    ASSERT(apply__is_written(self));
    // A whole state is given up when it is wrong, and a wrong version misleads a filter.
    if (!shard->hollow && shard->garbage.used.gc.v != 0) { shard->spoiled = true; }
    if (shard->spoiled) {
        apply__drop(self, shard);
    } else {
        apply__forget_state(self, shard);
    }
    apply__become_hollow(self, shard);
    const struct snapshot_range range = {self->engine, SNAPSHOT_KIND, spans.items, spans.count};
    start_ingest(shard, &range);
    if (shard->spoiled) { snapshot_ingest_on_empty(shard->ingest->stream); }
    shard->spoiled = false;
}

// Well before RocksDB makes writers wait: it does so for all of them, and what is applied for the
// other shards of the node would stand behind the snapshot.
static bool port_ingest_ready(void *ctx) {
    const struct apply *self = ctx;
    if (engine_buffer_is_full(self->engine)) { return false; }
    struct engine_pressure pressure;
    engine_pressure(self->engine, &pressure);
    if (pressure.stalled || pressure.level0_files >= LEVEL0_FILES_MAX) { return false; }
    return pressure.memtable_size_max == 0 ||
           pressure.memtable_size < pressure.memtable_size_max / 2;
}

void apply__put_base(struct apply *self, struct shard_id id, struct slice base) {
    static const uint8_t format[] = {APPLY_LOCAL_FORMAT};
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    ASSERT(base.size < BASE_SIZE_MAX);
    engine_put_parts(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_BASE, id, key),
                     slice_make(format, sizeof(format)), base);
}

// The caller owns *out_held when the snapshot is complete.
static bool is_complete(struct apply_shard *shard, struct hlc_ts *out_timestamp,
                        struct command_held *out_held) {
    const struct apply_horizon *used = &shard->garbage.used;
    *out_held = (struct command_held){0};
    if (shard->ingest == NULL || shard->ingest->running ||
        !snapshot_ingest_is_complete(shard->ingest->stream) ||
        meta_decode(snapshot_ingest_meta(shard->ingest->stream), out_timestamp, out_held) !=
            STATUS_OK) {
        MARK("apply.snapshot_incomplete");
    } else if (hlc_before(out_held->gc, used->gc) || hlc_before(*out_timestamp, used->timestamp)) {
        MARK("apply.snapshot_behind_filter");
        shard->spoiled = true;
    } else {
        return true;
    }
    command_held_deinit(out_held);
    return false;
}

// A snapshot is written in batches of its own, which the miss cache does not see.
static void forget_pages(struct apply *self, const struct apply_shard *shard) {
    struct apply__spans spans;
    apply__spans(shard, &spans);
    for (uint32_t i = 0; i < spans.count; i++) {
        const struct snapshot_span *span = &spans.items[i];
        miss_cache_forget(self->budget.misses, span->family, span->start, span->end);
    }
}

// Writes the batch, with the index and without the mark.
static void become_whole(struct apply *self, struct apply_shard *shard, uint64_t index,
                         struct hlc_ts timestamp) {
    ENGINE_MAY_BLOCK("once per snapshot, for its prepared transactions");
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    ASSERT(index > 0 && shard->hollow);
    shard->applied = index;
    shard->timestamp = timestamp;
    apply__put_applied(self, shard);
    apply__forget_stage(self, shard);
    engine_remove(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_HOLLOW, shard->id, key));
    apply__write_batch(self);
    self->largest = hlc_larger(self->largest, timestamp);
    self->collect_due = (struct hlc_ts){0};  // old outcomes may have come with it
    shard->hollow = false;
    apply__note_writes(shard, (struct hlc_ts){1}, timestamp);
    apply__locks_load(self, shard);
    forget_pages(self, shard);
    apply__ingest_stop(shard);
}

static void port_ingest_end(void *ctx, struct shard_id id, uint64_t index, struct slice base) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    struct hlc_ts timestamp;
    struct command_held held;
    if (!is_complete(shard, &timestamp, &held)) { return; }
    ASSERT(shard->held.pins == NULL);
    shard->held = held;
    apply__held_put(self, shard);
    apply__followers_store(self, shard);
    apply__put_base(self, id, base);
    if (MUTANT(BASE_APART)) { apply__write_batch(self); }
    become_whole(self, shard, index, timestamp);
}

// Until the seal, the keys that the shard gains may belong to another one, which can change them.
static void ignore_neighbors(const struct apply_shard *shard) {
    const struct slice end = bytes_slice(shard->range_end);
    if (end.size == 0) { return; }
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    const struct slice key = slice_make(encoded, bound(end, encoded));
    snapshot_ingest_ignore_from(shard->ingest->stream, APPLY_SPAN_VERSIONS, key);
    snapshot_ingest_ignore_from(shard->ingest->stream, APPLY_SPAN_EFFECTS, key);
}

static bool port_stage_begin(void *ctx, struct shard_id id, const struct shard_range *target) {
    struct apply *self = ctx;
    struct apply__spans spans;
    struct apply_shard *shard = apply__ranged_shard(self, id, &spans);
    ASSERT(!shard->hollow || target != NULL);
    if (target != NULL) {
        spans_of(id, (struct shard_id){apply__space_name(id, target->epoch)}, target, &spans);
    }
    const struct snapshot_range range = {self->engine, SNAPSHOT_KIND, spans.items, spans.count};
    if (shard->spoiled || shard->sealed != 0 ||
        (target == NULL && !snapshot_range_has_records(&range))) {
        return false;
    }
    const struct snapshot_stage stage = apply__stage(self, id);
    shard->staged = true;
    start_ingest(shard, &range);
    if (target != NULL) { ignore_neighbors(shard); }
    return snapshot_ingest_on_stage(shard->ingest->stream, &stage) == STATUS_OK;
}

static bool port_stage_seal(void *ctx, struct shard_id id, const struct shard_range *target,
                            uint64_t index, struct slice base) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(index > 0 && shard->staged && (!shard->hollow || target != NULL));
    struct command_held held;
    if (!is_complete(shard, &shard->sealed_timestamp, &held)) { return false; }
    uint8_t bounds[2][APPLY_SHARD_KEY_SIZE];
    miss_cache_forget(self->budget.misses, ENGINE_LOCAL,
                      apply__shard_key(APPLY_LOCAL_STAGE, id, bounds[0]),
                      apply__shard_key(APPLY_LOCAL_STAGE, (struct shard_id){id.v + 1}, bounds[1]));
    if (target != NULL) { apply__rerange(self, shard, target); }
    shard->sealed = index;
    forget_index(self, shard);
    shard->held = held;
    apply__held_put(self, shard);
    apply__followers_store(self, shard);
    apply__put_seal(self, shard);
    apply__put_base(self, id, base);
    apply__become_hollow(self, shard);
    return true;
}

static enum status port_stage_move(void *ctx, struct shard_id id, uint32_t size_max) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    if (shard->sealed == 0) { return STATUS_NOT_FOUND; }
    struct snapshot_stage stage = apply__stage(self, id);
    stage.reader = apply_loop_store(self);  // an earlier stage may have left many tombstones
    const enum status st = snapshot_stage_move(&stage, size_max, &shard->move_next);
    if (st != STATUS_OK || shard->move_next != NULL) { return st; }
    become_whole(self, shard, shard->sealed, shard->sealed_timestamp);
    return STATUS_OK;
}

static void port_stage_drop(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(!shard->hollow);
    if (!shard->staged) { return; }
    apply__ingest_stop(shard);
    apply__forget_stage(self, shard);
    apply__write_batch(self);
}

static void port_base(void *ctx, struct shard_id id, struct buf *out) {
    ENGINE_MAY_BLOCK("once when a replica opens");
    struct apply *self = ctx;
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct buf value;
    buf_reset(out);
    buf_init(&value, BASE_SIZE_MAX);
    enum status st =
        engine_get(self->engine, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_BASE, id, key), &value);
    if (st == STATUS_OK && (value.size == 0 || value.data[0] != APPLY_LOCAL_FORMAT)) {
        st = STATUS_CORRUPT;
    }
    if (st == STATUS_OK) { st = buf_append(out, slice_make(value.data + 1, value.size - 1)); }
    buf_deinit(&value);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("shard %llu: cannot read the base of its snapshot: %s", (unsigned long long)id.v,
              status_text(st));
    }
}

static bool port_hollow(void *ctx, struct shard_id id) {
    return apply__shard(ctx, id)->hollow;
}

void apply__snapshot_port(struct state_machine *port) {
    port->export_open = port_export_open;
    apply__export_port(port);
    port->ingest_begin = port_ingest_begin;
    port->ingest_ready = port_ingest_ready;
    apply__ingest_port(port);
    port->ingest_end = port_ingest_end;
    port->stage_begin = port_stage_begin;
    port->stage_seal = port_stage_seal;
    port->stage_move = port_stage_move;
    port->stage_drop = port_stage_drop;
    port->base = port_base;
    port->hollow = port_hollow;
}
