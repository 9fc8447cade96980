// SPDX-License-Identifier: Apache-2.0
// Before receipts, a shard stored the outcome of a request and the record of its latest attempt
// separately. Entries without a cluster version still do, until the shard applies a newer one. A
// transaction that was prepared that way also ends that way.
//
// A committed record stays until a FORGET says that every participant has resolved it.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"

// --- Outcomes ---

enum status apply__outcome_decode(struct slice value, struct command_outcome *out) {
    struct codec_reader r;
    codec_reader_init(&r, value);
    if (codec_get_u8(&r) != APPLY_LOCAL_FORMAT) { return STATUS_CORRUPT; }
    const enum status st = command_outcome_decode(&r, out);
    return st == STATUS_OK ? codec_finish(&r) : st;
}

bool apply__legacy_outcome_find(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct command_outcome *out) {
    if (!shard->has_legacy && shard->closed_count == 0) { return false; }
    const struct slice value = apply__id_get(self, shard, txn, APPLY_ID_OUTCOME);
    if (value.size == 0) { return false; }
    if (apply__outcome_decode(value, out) != STATUS_OK) {
        FATAL("shard %llu: cannot decode an outcome", (unsigned long long)shard->id.v);
    }
    return true;
}

void apply__legacy_outcome_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               const struct command_outcome *outcome) {
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    struct codec_writer w = codec_rewrite(&self->scratch);
    codec_put_u8(&w, APPLY_LOCAL_FORMAT);
    command_outcome_encode(&w, outcome);
    ASSERT(w.status == STATUS_OK);
    engine_put(self->batch, ENGINE_LOCAL,
               apply__space_key(APPLY_LOCAL_OUTCOME, shard->space, txn, key),
               buf_slice(&self->scratch));
    if (self->is_resolving) {
        apply__id_put(self, shard, txn, APPLY_ID_OUTCOME, buf_slice(&self->scratch));
    }
    shard->has_legacy = true;
}

// --- Expiry ---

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

bool apply__legacy_is_expired(const struct apply__age *age, uint8_t kind, struct slice value) {
    struct command_outcome outcome;
    struct apply_record record;
    if (kind == APPLY_LOCAL_OUTCOME) {
        return apply__outcome_decode(value, &outcome) == STATUS_OK &&
               apply__is_old(age->kept_us, outcome.timestamp, age->now);
    }
    if (apply__record_decode(value, &record) != STATUS_OK) { return false; }
    place(age->start, age->end, &record);
    return apply__record_is_dead(age->kept_us, &record, age->now);
}

static struct hlc_ts newest_duplicate(const struct apply_record *record) {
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
    out->commit = hlc_larger(record.commit, newest_duplicate(&record));
    const bool waits = record.state == COMMAND_TXN_COMMITTED && !record.forgotten;
    return record.state != COMMAND_TXN_PREPARED && (waits || record.has_rivals) &&
           apply__is_old(age->kept_us, record.ended, age->now);
}

// --- Reading records ---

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

enum status apply__legacy_record_find(struct apply *self, struct apply_shard *shard,
                                      struct txn_id txn, struct hlc_ts now,
                                      struct apply_record *out) {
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

static struct hlc_ts duplicate_commit_of(struct apply *self, const struct apply_shard *shard,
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

struct hlc_ts apply__legacy_commit_of(struct apply *self, struct apply_shard *shard,
                                      struct txn_id txn, struct txn_attempt attempt,
                                      struct hlc_ts now) {
    struct apply_record record;
    if (apply__legacy_record_find(self, shard, txn, now, &record) == STATUS_OK &&
        txn_attempt_equal(record.attempt, attempt)) {
        return record.commit;
    }
    return shard->has_rivals ? duplicate_commit_of(self, shard, txn, attempt) : HLC_ZERO;
}

// --- Writing records ---

void apply__duplicate_encode(struct codec_writer *w, const struct apply_record *record) {
    codec_put_u64(w, record->attempt.number);
    codec_put_u32(w, record->attempt.tag);
    codec_put_u64(w, record->commit.v);
}

static void put_with_duplicates(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct apply_record record) {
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

static void put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                const struct apply_record *record, bool keeps_duplicates) {
    if (keeps_duplicates && shard->has_rivals && !MUTANT(RIVALS_OVERWRITTEN)) {
        put_with_duplicates(self, shard, txn, *record);
    } else {
        apply__record_store(self, shard, APPLY_LOCAL_TXN, txn, record);
    }
    shard->has_legacy = true;
    if (!self->is_resolving) { return; }
    ASSERT(record->prepare.size == 0);
    struct apply_record *decided = &apply__id(self, shard, txn)->decided;
    *decided = *record;
    decided->anchor = SLICE_EMPTY;  // it lies in the lock, which goes
}

void apply__legacy_record_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                              const struct apply_record *record) {
    put(self, shard, txn, record, true);
}

static struct slice anchor_of(struct command_prepare_view prepare) {
    struct slice anchor = SLICE_EMPTY;
    for (uint32_t i = 0; i <= prepare.self; i++) {
        const bool found = command_anchors_next(&prepare.participants, &anchor);
        ASSERT(found);
    }
    return anchor;
}

// Removing the record instead would reveal older ones, which only some replicas have.
void apply__legacy_record_end(struct apply *self, struct apply_shard *shard,
                              const struct lock_holder *holder, struct apply_record record,
                              const struct command_outcome *outcome) {
    if (outcome != NULL) {
        record.commit = outcome->timestamp;
        if (shard->ranged) { record.anchor = anchor_of(command_prepare_of(holder->prepare)); }
        if (apply__legacy_keeps_outcome(holder)) {
            apply__legacy_outcome_put(self, shard, holder->txn, outcome);
        }
    }
    put(self, shard, holder->txn, &record, true);
}

bool apply__legacy_keeps_outcome(const struct lock_holder *holder) {
    const struct command_prepare_view prepare = command_prepare_of(holder->prepare);
    return prepare.self == 0 || (prepare.known_everywhere && !MUTANT(KNOWN_AT_HOME_ALONE));
}

void apply__legacy_record_move(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               const struct apply_record *record) {
    (void)record_get(self, shard, txn, &(struct apply_record){0});  // notes its duplicates
    put(self, shard, txn, record, true);
}

// --- FORGET ---

static bool are_duplicates_resolved(struct apply *self, const struct apply_shard *shard,
                                    struct txn_id txn, struct hlc_ts resolved) {
    struct apply_record stored = {0};
    (void)record_read(self, shard, txn, &stored);
    return !hlc_before(resolved, newest_duplicate(&stored)) || MUTANT(RIVAL_FORGOTTEN_EARLY);
}

void apply__record_forget(struct apply *self, struct apply_shard *shard,
                          const struct command_resolution *item) {
    struct apply_record record;
    if (apply__legacy_record_find(self, shard, item->txn, self->now, &record) != STATUS_OK ||
        !txn_attempt_equal(record.attempt, item->attempt)) {
        return;
    }
    const bool waits = record.state == COMMAND_TXN_COMMITTED && !record.forgotten;
    record.forgotten |= waits;
    if (record.has_rivals && are_duplicates_resolved(self, shard, item->txn, item->commit)) {
        record.has_rivals = false;
        put(self, shard, item->txn, &record, false);
    } else if (waits) {
        put(self, shard, item->txn, &record, true);
    }
}
