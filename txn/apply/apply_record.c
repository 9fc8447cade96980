// SPDX-License-Identifier: Apache-2.0
// Records of transactions over several shards: one per id and shard, of the latest attempt. From
// cluster version 13 only a prepared attempt has one, and a receipt replaces it (apply_receipt.h).
//
//   u8 format | u8 state | u64 number, u32 tag | u64 begin | u64 p | u64 c | u64 ended
//   | u8 flags | [u64 until] | [counters] | [slice rivals: (u64 number, u32 tag | u64 c)*]
//   | the encoded prepare, while PREPARED; or the anchor
//
// A prepare is one record, not one lock per key in the store: its keys come out of it, and the lock
// table in memory is made of the records (decisions/0009). So preparing writes once, resolving once
// beside the versions, and a replica that starts reads the few that are prepared.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"

#include <string.h>

enum { FLAG_FORGOTTEN = 1, FLAG_UNTIL = 2, FLAG_COUNTERS = 4, FLAG_RIVALS = 8 };

enum status apply__record_decode(struct slice value, struct apply_record *out) {
    struct codec_reader r;
    struct apply_record record = {0};
    codec_reader_init(&r, value);
    if (codec_get_u8(&r) != APPLY_LOCAL_FORMAT) { return STATUS_CORRUPT; }
    const uint8_t state = codec_get_u8(&r);
    record.state = (enum command_txn_state)state;
    record.attempt.number = codec_get_u64(&r);
    record.attempt.tag = codec_get_u32(&r);
    record.begin.v = codec_get_u64(&r);
    record.prepared.v = codec_get_u64(&r);
    record.commit.v = codec_get_u64(&r);
    record.ended.v = codec_get_u64(&r);
    const uint8_t flags = codec_get_u8(&r);
    record.forgotten = (flags & FLAG_FORGOTTEN) != 0;
    if ((flags & FLAG_UNTIL) != 0) {
        record.until.v = codec_get_u64(&r);
        if (state != COMMAND_TXN_PREPARED || !hlc_before(record.prepared, record.until)) {
            codec_fail(&r);
        }
    }
    if ((flags & FLAG_COUNTERS) != 0) { command_counters_decode(&r, &record.counters); }
    if ((flags & FLAG_RIVALS) != 0) {
        record.rivals = codec_get_slice(&r, APPLY_RECORD_SIZE_MAX);
        record.has_rivals = true;
        if (record.rivals.size % APPLY_RIVAL_SIZE != 0) { codec_fail(&r); }
    }
    record.prepare = codec_get_raw(&r, codec_remaining(&r));
    if (r.status != STATUS_OK) { return STATUS_CORRUPT; }
    if (state == COMMAND_TXN_COMMITTED && !record.forgotten &&
        record.prepare.size <= SHARD_KEY_SIZE_MAX) {
        record.anchor = record.prepare;
        record.prepare = SLICE_EMPTY;
    }
    struct command_prepare_view view;
    const bool prepared = state == COMMAND_TXN_PREPARED;
    const bool known = prepared || state == COMMAND_TXN_COMMITTED || state == COMMAND_TXN_ABORTED;
    if (!known || prepared != (record.prepare.size > 0)) { return STATUS_CORRUPT; }
    if (prepared) {
        if (command_prepare_decode(record.prepare, &view) != STATUS_OK) { return STATUS_CORRUPT; }
        if (record.prepared.v == 0 || !txn_attempt_equal(view.attempt, record.attempt)) {
            return STATUS_CORRUPT;
        }
    }
    *out = record;
    return STATUS_OK;
}

static void place(const struct bytes *start, const struct bytes *end, struct apply_record *record) {
    if (record->anchor.size == 0 || start == NULL) { return; }
    record->forgotten = slice_compare(record->anchor, bytes_slice(start)) < 0 ||
                        (end->size > 0 && slice_compare(record->anchor, bytes_slice(end)) >= 0);
}

void apply__record_place(const struct apply_shard *shard, struct apply_record *record) {
    place(shard->range_start, shard->range_end, record);
}

bool apply__record_is_dead(uint64_t kept_us, const struct apply_record *record, struct hlc_ts now) {
    if (record->state == COMMAND_TXN_PREPARED || record->has_rivals) { return false; }
    const bool kept = record->state == COMMAND_TXN_COMMITTED && !record->forgotten;
    if (kept && !MUTANT(FORGOTTEN_EARLY)) { return false; }
    // Below the horizon no prepare of it is admitted any more.
    return apply__is_old(kept_us, hlc_larger(record->ended, record->begin), now);
}

struct apply__age apply__age_of(const struct apply *self, const struct apply_shard *shard,
                                struct hlc_ts now) {
    return (struct apply__age){self->kept_us,
                               now,
                               shard->range_start,
                               shard->range_end,
                               shard->held.receipts.watermark,
                               shard->held.receipts.widened,
                               .widens_all = false};
}

bool apply__is_forgotten(const struct apply__age *age, uint8_t kind, struct slice value) {
    struct command_outcome outcome;
    struct apply_record record;
    if (kind == APPLY_LOCAL_RECEIPTS) { return apply__receipts_are_expired(value, age); }
    if (kind == APPLY_LOCAL_OUTCOME) {
        return apply__outcome_decode(value, &outcome) == STATUS_OK &&
               apply__is_old(age->kept_us, outcome.timestamp, age->now);
    }
    if (apply__record_decode(value, &record) != STATUS_OK) { return false; }
    place(age->start, age->end, &record);
    return apply__record_is_dead(age->kept_us, &record, age->now);
}

static struct hlc_ts newest_rival(const struct apply_record *record) {
    struct hlc_ts newest = HLC_ZERO;
    for (size_t end = APPLY_RIVAL_SIZE; end <= record->rivals.size; end += APPLY_RIVAL_SIZE) {
        const uint64_t commit = codec_load_u64(record->rivals.data + end - sizeof(commit));
        newest = hlc_larger(newest, (struct hlc_ts){commit});
    }
    return newest;
}

bool apply__is_unforgotten(const struct apply__age *age, struct slice value,
                           struct apply_unforgotten *out) {
    struct apply_record record;
    if (apply__record_decode(value, &record) != STATUS_OK) { return false; }
    place(age->start, age->end, &record);
    out->attempt = record.attempt;
    out->commit = hlc_larger(record.commit, newest_rival(&record));
    const bool waits = record.state == COMMAND_TXN_COMMITTED && !record.forgotten;
    return record.state != COMMAND_TXN_PREPARED && (waits || record.has_rivals) &&
           apply__is_old(age->kept_us, record.ended, age->now);
}

// Ignores the entry's own writes. The record's views are valid until the next lookup.
static enum status record_read(struct apply *self, const struct apply_shard *shard,
                               struct txn_id txn, struct apply_record *out) {
    const struct slice value = apply__id_get(self, shard, txn, APPLY_ID_RECORD);
    if (value.size == 0) { return STATUS_NOT_FOUND; }
    if (apply__record_decode(value, out) != STATUS_OK) {
        FATAL("shard %llu: cannot decode the record of a transaction",
              (unsigned long long)shard->id.v);
    }
    return STATUS_OK;
}

static enum status record_get(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                              struct apply_record *out) {
    const enum status st = record_read(self, shard, txn, out);
    apply__record_place(shard, out);
    shard->has_rivals = shard->has_rivals || out->has_rivals;
    out->prepare = out->anchor = out->rivals = SLICE_EMPTY;
    return st;
}

void apply__rival_encode(struct codec_writer *w, const struct apply_record *record) {
    codec_put_u64(w, record->attempt.number);
    codec_put_u32(w, record->attempt.tag);
    codec_put_u64(w, record->commit.v);
}

static enum status legacy_find(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               struct hlc_ts now, struct apply_record *out) {
    if (!shard->has_legacy && shard->closed_count == 0) { return STATUS_NOT_FOUND; }
    struct apply_record record = apply__id(self, shard, txn)->decided;
    enum status st =
        record.state != COMMAND_TXN_NONE ? STATUS_OK : record_get(self, shard, txn, &record);
    if (st == STATUS_OK &&
        apply__record_is_dead(self->kept_us, &record, apply__aging(self, shard, now))) {
        MARK("apply.record_too_old");
        st = STATUS_NOT_FOUND;
    }
    if (st == STATUS_OK) { *out = record; }
    return st;
}

enum status apply__record_find(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               struct hlc_ts now, struct apply_record *out) {
    const bool found = legacy_find(self, shard, txn, now, out) == STATUS_OK;
    const struct apply__age age = apply__age_of(self, shard, apply__aging(self, shard, now));
    return apply__receipts_record(apply__receipts_of(self, shard, txn, now), &age, found, out)
               ? STATUS_OK
               : STATUS_NOT_FOUND;
}

static struct hlc_ts rival_commit_of(struct apply *self, const struct apply_shard *shard,
                                     struct txn_id txn, struct txn_attempt attempt) {
    struct apply_record record = {0};
    struct hlc_ts commit = HLC_ZERO;
    struct codec_reader r;
    (void)record_read(self, shard, txn, &record);
    for (codec_reader_init(&r, record.rivals); commit.v == 0 && codec_remaining(&r) > 0;) {
        record.attempt.number = codec_get_u64(&r);
        record.attempt.tag = codec_get_u32(&r);
        record.commit.v = codec_get_u64(&r);
        if (txn_attempt_equal(record.attempt, attempt)) { commit = record.commit; }
    }
    return commit;
}

struct hlc_ts apply__record_commit_of(struct apply *self, struct apply_shard *shard,
                                      struct txn_id txn, struct txn_attempt attempt,
                                      struct hlc_ts now) {
    struct codec_reader r;
    codec_reader_init(&r, apply__receipts_of(self, shard, txn, now));
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (it.state == COMMAND_TXN_COMMITTED && txn_attempt_equal(it.attempt, attempt)) {
            return it.outcome.timestamp;
        }
    }
    struct apply_record record;
    if (legacy_find(self, shard, txn, now, &record) == STATUS_OK &&
        txn_attempt_equal(record.attempt, attempt)) {
        return record.commit;
    }
    return shard->has_rivals ? rival_commit_of(self, shard, txn, attempt) : HLC_ZERO;
}

static void encode_head(struct codec_writer *w, const struct apply_record *record) {
    codec_put_u8(w, APPLY_LOCAL_FORMAT);
    codec_put_u8(w, (uint8_t)record->state);
    codec_put_u64(w, record->attempt.number);
    codec_put_u32(w, record->attempt.tag);
    codec_put_u64(w, record->begin.v);
    codec_put_u64(w, record->prepared.v);
    codec_put_u64(w, record->commit.v);
    codec_put_u64(w, record->ended.v);
    codec_put_u8(w, (uint8_t)((record->forgotten ? FLAG_FORGOTTEN : 0) |
                              (record->counters.count > 0 ? FLAG_COUNTERS : 0) |
                              (record->until.v != 0 ? FLAG_UNTIL : 0) |
                              (record->rivals.size > 0 ? FLAG_RIVALS : 0)));
    if (record->until.v != 0) { codec_put_u64(w, record->until.v); }
    command_counters_encode(w, &record->counters);
}

static struct slice tail_of(const struct apply_record *record) {
    return record->prepare.size > 0 ? record->prepare : record->anchor;
}

void apply__record_encode(struct codec_writer *w, const struct apply_record *record) {
    encode_head(w, record);
    if (record->rivals.size > 0) { codec_put_slice(w, record->rivals); }
    codec_put_raw(w, tail_of(record));
}

static void put_with_rivals(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                            struct apply_record record) {
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    struct apply_record stored = {0};
    struct buf after;
    (void)record_read(self, shard, txn, &stored);
    record.rivals = stored.rivals;
    buf_init(&after, APPLY_RECORD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&after);
    apply__record_encode(&w, &record);
    if (w.status != STATUS_OK) { FATAL("out of memory for the record of a transaction"); }
    engine_put(self->batch, ENGINE_LOCAL, apply__space_key(APPLY_LOCAL_TXN, shard->space, txn, key),
               buf_slice(&after));
    buf_deinit(&after);
}

static void put_as(struct apply *self, const struct apply_shard *shard, uint8_t kind,
                   struct txn_id txn, const struct apply_record *record) {
    ASSERT((record->state == COMMAND_TXN_PREPARED) == (record->prepare.size > 0));
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    struct codec_writer w = codec_rewrite(&self->scratch);
    encode_head(&w, record);
    ASSERT(w.status == STATUS_OK);
    engine_put_parts(self->batch, ENGINE_LOCAL, apply__space_key(kind, shard->space, txn, key),
                     buf_slice(&self->scratch), tail_of(record));
}

static void legacy_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                       const struct apply_record *record, bool keeps_rivals) {
    if (keeps_rivals && shard->has_rivals && !MUTANT(RIVALS_OVERWRITTEN)) {
        put_with_rivals(self, shard, txn, *record);
    } else {
        put_as(self, shard, APPLY_LOCAL_TXN, txn, record);
    }
    shard->has_legacy = true;
    if (!self->is_resolving) { return; }
    ASSERT(record->prepare.size == 0);
    struct apply_record *decided = &apply__id(self, shard, txn)->decided;
    *decided = *record;
    decided->anchor = SLICE_EMPTY;  // it lies in the lock, which goes
}

static struct apply_receipt receipt_of(const struct apply_record *record) {
    return (struct apply_receipt){.state = record->state,
                                  .attempt = record->attempt,
                                  .begin = record->begin,
                                  .prepared = record->prepared,
                                  .ended = record->ended};
}

void apply__record_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                       const struct apply_record *record, struct slice part) {
    if (!apply__use_receipts(self, shard)) {
        legacy_put(self, shard, txn, record, true);
    } else if (record->state == COMMAND_TXN_PREPARED) {
        put_as(self, shard, APPLY_LOCAL_PREPARED, txn, record);
    } else {
        apply__receipt_put(self, shard, txn, receipt_of(record), part);
    }
}

static struct slice anchor_of(struct command_prepare_view prepare) {
    struct slice anchor = SLICE_EMPTY;
    for (uint32_t i = 0; i <= prepare.self; i++) {
        const bool found = command_anchors_next(&prepare.participants, &anchor);
        ASSERT(found);
    }
    return anchor;
}

static void remove_prepared(struct apply *self, uint8_t kind, uint64_t space, struct txn_id txn) {
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    engine_remove(self->batch, ENGINE_LOCAL, apply__space_key(kind, space, txn, key));
}

// A legacy record ends as one: removing it would reveal older ones, which only some replicas have.
void apply__record_end(struct apply *self, struct apply_shard *shard,
                       const struct lock_holder *holder, const struct command_outcome *outcome) {
    const struct command_prepare_view prepare = command_prepare_of(holder->prepare);
    struct apply_record record = {outcome != NULL ? COMMAND_TXN_COMMITTED : COMMAND_TXN_ABORTED,
                                  holder->attempt, holder->begin, holder->prepared,
                                  .ended = self->now};
    if (!holder->is_legacy) {
        struct apply_receipt receipt = receipt_of(&record);
        if (outcome != NULL) { receipt.outcome = *outcome; }
        remove_prepared(self, APPLY_LOCAL_PREPARED, shard->space, holder->txn);
        apply__receipt_put(self, shard, holder->txn, receipt, prepare.part);
        return;
    }
    if (outcome != NULL) {
        record.commit = outcome->timestamp;
        if (shard->ranged) { record.anchor = anchor_of(prepare); }
        if (apply__keeps_outcome(holder)) {
            apply__legacy_outcome_put(self, shard, holder->txn, outcome);
        }
    }
    legacy_put(self, shard, holder->txn, &record, true);
}

bool apply__keeps_outcome(const struct lock_holder *holder) {
    if (!holder->is_legacy) { return true; }
    const struct command_prepare_view prepare = command_prepare_of(holder->prepare);
    return prepare.self == 0 || (prepare.known_everywhere && !MUTANT(KNOWN_AT_HOME_ALONE));
}

// The original is permanently hidden, but would keep the values of the transaction beyond a purge.
void apply__record_move(struct apply *self, struct apply_shard *shard,
                        const struct lock_holder *holder, uint64_t from) {
    const uint8_t kind = holder->is_legacy ? APPLY_LOCAL_TXN : APPLY_LOCAL_PREPARED;
    const struct apply_record record = {COMMAND_TXN_PREPARED,
                                        holder->attempt,
                                        holder->begin,
                                        holder->prepared,
                                        holder->until,
                                        .prepare = holder->prepare,
                                        .counters = holder->counters};
    if (holder->is_legacy) {
        (void)record_get(self, shard, holder->txn, &(struct apply_record){0});  // sets has_rivals
        legacy_put(self, shard, holder->txn, &record, true);
    } else {
        put_as(self, shard, kind, holder->txn, &record);
    }
    remove_prepared(self, kind, from, holder->txn);
}

static bool are_rivals_resolved(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct hlc_ts resolved) {
    struct apply_record stored = {0};
    (void)record_read(self, shard, txn, &stored);
    return !hlc_before(resolved, newest_rival(&stored)) || MUTANT(RIVAL_FORGOTTEN_EARLY);
}

void apply__record_forget(struct apply *self, struct apply_shard *shard,
                          const struct command_resolution *item) {
    struct apply_record record;
    if (legacy_find(self, shard, item->txn, self->now, &record) != STATUS_OK ||
        !txn_attempt_equal(record.attempt, item->attempt)) {
        return;
    }
    const bool waits = record.state == COMMAND_TXN_COMMITTED && !record.forgotten;
    record.forgotten |= waits;
    if (record.has_rivals && are_rivals_resolved(self, shard, item->txn, item->commit)) {
        record.has_rivals = false;
        legacy_put(self, shard, item->txn, &record, false);
    } else if (waits) {
        legacy_put(self, shard, item->txn, &record, true);
    }
}

void apply__locks_clear(struct apply *self, struct apply_shard *shard) {
    lock_table_destroy(shard->locks);
    shard->locks = lock_table_create_in(&self->lock_pool);
}

static void load_lock(struct apply_shard *shard, struct slice key, struct slice value) {
    struct apply_record record;
    if (key.size != APPLY_OUTCOME_KEY_SIZE || apply__record_decode(value, &record) != STATUS_OK) {
        FATAL("shard %llu: cannot decode the record of a transaction",
              (unsigned long long)shard->id.v);
    }
    if (record.state != COMMAND_TXN_PREPARED || MUTANT(LOCKS_NOT_LOADED)) { return; }
    shard->has_rivals = shard->has_rivals || record.has_rivals;
    struct lock_holder holder = {.attempt = record.attempt,
                                 .begin = record.begin,
                                 .prepared = record.prepared,
                                 .until = record.until,
                                 .counters = record.counters,
                                 .prepare = record.prepare,
                                 .is_legacy = key.data[0] == APPLY_LOCAL_TXN};
    memcpy(holder.txn.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(holder.txn.v));
    lock_table_add(shard->locks, &holder);
}

// The list may repeat keys, and name records that the snapshot has replaced.
static void load_listed_locks(struct apply *self, struct apply_shard *shard) {
    struct buf value;
    buf_init(&value, APPLY_RECORD_SIZE_MAX);
    const struct buf *keys = &shard->ingest->seen.prepared_keys;
    for (size_t at = 0; at < keys->size; at += APPLY_OUTCOME_KEY_SIZE) {
        const struct slice key = slice_make(keys->data + at, APPLY_OUTCOME_KEY_SIZE);
        struct txn_id txn;
        memcpy(txn.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(txn.v));
        if (lock_table_find(shard->locks, txn) != NULL) { continue; }
        const enum status st = engine_get(self->engine, ENGINE_LOCAL, key, &value);
        if (st == STATUS_NOT_FOUND) { continue; }
        if (st != STATUS_OK) { FATAL("cannot read the data store: %s", status_text(st)); }
        load_lock(shard, key, buf_slice(&value));
    }
    buf_deinit(&value);
}

static void scan_locks(struct apply *self, struct apply_shard *shard, uint8_t kind) {
    uint8_t high[APPLY_SHARD_KEY_SIZE];
    const struct slice end = apply__shard_key(kind, (struct shard_id){shard->space + 1}, high);
    uint8_t low[APPLY_SHARD_KEY_SIZE];
    const struct slice from = apply__shard_key(kind, (struct shard_id){shard->space}, low);
    struct engine_cursor *cursor = engine_cursor_create_below(self->engine, ENGINE_LOCAL, end);
    for (engine_cursor_seek(cursor, from); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (!slice_has_prefix(key, from)) { break; }
        load_lock(shard, key, engine_cursor_value(cursor));
    }
    const enum status st = engine_cursor_valid(cursor) ? STATUS_OK : engine_cursor_status(cursor);
    if (st != STATUS_OK) {
        FATAL("shard %llu: cannot read its transactions: %s", (unsigned long long)shard->id.v,
              status_text(st));
    }
    engine_cursor_destroy(cursor);
}

// LIMIT: until a day after the upgrade to cluster version 13, a start also walks finished records.
void apply__locks_load(struct apply *self, struct apply_shard *shard) {
    ASSERT(lock_table_count(shard->locks) == 0);
    if (shard->applied == 0) { return; }
    apply__space_load(self, shard);
    if (shard->ingest != NULL) {
        load_listed_locks(self, shard);
        return;
    }
    if (shard->has_legacy) { scan_locks(self, shard, APPLY_LOCAL_TXN); }
    if (shard->held.receipts.are_used) { scan_locks(self, shard, APPLY_LOCAL_PREPARED); }
}

void apply_txn_look(struct apply *self, struct shard_id id, struct txn_id txn,
                    struct apply_txn_view *out) {
    struct apply_shard *shard = apply__shard(self, id);
    const struct lock_holder *holder = lock_table_find(shard->locks, txn);
    *out = (struct apply_txn_view){.state = COMMAND_TXN_NONE};
    if (holder != NULL) {
        *out = (struct apply_txn_view){.state = COMMAND_TXN_PREPARED,
                                       .attempt = holder->attempt,
                                       .begin = holder->begin,
                                       .prepared = holder->prepared};
        return;
    }
    struct apply_record record;
    if (apply__record_find(self, shard, txn, shard->timestamp, &record) != STATUS_OK) { return; }
    *out = (struct apply_txn_view){.state = record.state,
                                   .attempt = record.attempt,
                                   .begin = record.begin,
                                   .prepared = record.prepared,
                                   .commit = record.commit,
                                   .forgotten = record.forgotten};
}

enum command_txn_state apply_txn_state(struct apply *self, struct shard_id id, struct txn_id txn) {
    struct apply_txn_view view;
    apply_txn_look(self, id, txn, &view);
    return view.state;
}
