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
    return kind == APPLY_LOCAL_RECEIPTS ? apply__receipts_are_expired(value, age)
                                        : apply__legacy_is_expired(age, kind, value);
}

enum status apply__record_find(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               struct hlc_ts now, struct apply_record *out) {
    const bool found = apply__legacy_record_find(self, shard, txn, now, out) == STATUS_OK;
    const struct apply__age age = apply__age_of(self, shard, apply__aging(self, shard, now));
    return apply__receipts_record(apply__receipts_of(self, shard, txn, now), &age, found, out)
               ? STATUS_OK
               : STATUS_NOT_FOUND;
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
    return apply__legacy_commit_of(self, shard, txn, attempt, now);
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

void apply__record_store(struct apply *self, const struct apply_shard *shard, uint8_t kind,
                         struct txn_id txn, const struct apply_record *record) {
    ASSERT((record->state == COMMAND_TXN_PREPARED) == (record->prepare.size > 0));
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    struct codec_writer w = codec_rewrite(&self->scratch);
    encode_head(&w, record);
    ASSERT(w.status == STATUS_OK);
    engine_put_parts(self->batch, ENGINE_LOCAL, apply__space_key(kind, shard->space, txn, key),
                     buf_slice(&self->scratch), tail_of(record));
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
        apply__legacy_record_put(self, shard, txn, record);
    } else if (record->state == COMMAND_TXN_PREPARED) {
        apply__record_store(self, shard, APPLY_LOCAL_PREPARED, txn, record);
    } else {
        apply__receipt_put(self, shard, txn, receipt_of(record), part);
    }
}

static void remove_prepared(struct apply *self, uint8_t kind, uint64_t space, struct txn_id txn) {
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    engine_remove(self->batch, ENGINE_LOCAL, apply__space_key(kind, space, txn, key));
}

void apply__record_end(struct apply *self, struct apply_shard *shard,
                       const struct lock_holder *holder, const struct command_outcome *outcome) {
    const struct apply_record record = {
        outcome != NULL ? COMMAND_TXN_COMMITTED : COMMAND_TXN_ABORTED, holder->attempt,
        holder->begin, holder->prepared, .ended = self->now};
    if (holder->is_legacy) {
        apply__legacy_record_end(self, shard, holder, record, outcome);
        return;
    }
    struct apply_receipt receipt = receipt_of(&record);
    if (outcome != NULL) { receipt.outcome = *outcome; }
    remove_prepared(self, APPLY_LOCAL_PREPARED, shard->space, holder->txn);
    apply__receipt_put(self, shard, holder->txn, receipt, command_prepare_of(holder->prepare).part);
}

bool apply__keeps_outcome(const struct lock_holder *holder) {
    return !holder->is_legacy || apply__legacy_keeps_outcome(holder);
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
        apply__legacy_record_move(self, shard, holder->txn, &record);
    } else {
        apply__record_store(self, shard, kind, holder->txn, &record);
    }
    remove_prepared(self, kind, from, holder->txn);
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
