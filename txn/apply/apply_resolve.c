// SPDX-License-Identifier: Apache-2.0
// A RESOLVE, applied: the table of docs/internals/protocols/transactions.md, a row at a time.
//
//            COMMIT c, ABORT
//   PREPARED ----------------> COMMITTED | ABORTED       PROBE leaves it
//   none     --ABORT, PROBE--> ABORTED                   (a tombstone)
//
// Commits of an attempt that is aborted here, and the reverse, cannot come to be: whoever decides
// has seen records that exclude it. Should it happen all the same, stopping is better than one half
// of a transaction.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_preview.h"
#include "txn/command/command_id.h"

// One resolution on its way: what the shard holds of the transaction, and what is to be told.
struct resolving {
    struct apply *apply;
    struct apply_shard *shard;
    const struct command_resolution *item;
    struct hlc_ts now;
    const struct lock_holder *holder;  // NULL = not prepared here
    bool recorded;                     // a finished record
    struct apply_record record;
    int order;  // of the attempt that is here to that of the item
    struct command_txn_answer answer;
};

static void tell(struct resolving *self, enum command_txn_state state,
                 enum command_txn_reason reason) {
    self->answer.state = state;
    self->answer.reason = reason;
}

// The outcome that the home keeps, when it keeps one.
static void tell_outcome(struct resolving *self) {
    struct command_outcome outcome;
    if (apply__outcome_find(self->apply, self->shard->id, self->item->txn, self->now, &outcome) !=
        STATUS_OK) {
        return;
    }
    self->answer.has_outcome = true;
    self->answer.outcome = outcome;
}

static void keep_outcome(struct resolving *self, const struct command_outcome *outcome) {
    apply__outcome_put(self->apply, self->shard, self->item->txn, outcome, SLICE_EMPTY);
    self->answer.has_outcome = true;
    self->answer.outcome = *outcome;
}

// An abort for good tells the home with what outcome the id ended.
static void keep_refusal(struct resolving *self) {
    tell_outcome(self);
    const struct command_resolution *item = self->item;
    if (item->outcome == STATUS_OK || self->answer.has_outcome) { return; }
    const struct command_outcome outcome = {.status = item->outcome,
                                            .timestamp =
                                                item->commit.v != 0 ? item->commit : self->now,
                                            .failed_condition = item->failed_condition,
                                            .request_hash = item->request_hash,
                                            .user = item->user};
    keep_outcome(self, &outcome);
}

// Ends what is prepared: the record says how, the locks go.
static void end_prepared(struct resolving *self, const struct command_outcome *committed) {
    apply__record_end(self->apply, self->shard, self->holder, committed);
    apply__resolved(self->apply, self->shard->id, self->item->txn);
    const bool held = lock_table_remove(self->shard->locks, self->item->txn);
    ASSERT(held);
    self->holder = NULL;
}

static void commit_prepared(struct resolving *self) {
    const struct hlc_ts commit = self->item->commit;
    const struct lock_holder *holder = self->holder;
    ASSERT(!hlc_before(commit, holder->prepared));
    ASSERT(hlc_before(commit, self->now) || MUTANT(DECIDED_NOT_ADOPTED));
    const struct command_prepare_view prepare = command_prepare_of(holder->prepare);
    const struct hlc_ts ts = MUTANT(COMMIT_TS_LOCAL) ? holder->prepared : commit;
    apply__mutate(self->apply, self->shard, prepare.part, ts,
                  MUTANT(PREPARED_TS_LOST) ? ts : holder->prepared);
    const struct command_outcome outcome = {.status = STATUS_OK,
                                            .timestamp = commit,
                                            .request_hash = prepare.request_hash,
                                            .counters = self->item->counters,
                                            .user = command_registration_of(prepare.part).user};
    if (apply__keeps_outcome(holder)) {
        self->answer.has_outcome = true;
        self->answer.outcome = outcome;
        apply__journal_outcome(self->apply, self->shard, self->item->txn, &outcome, commit);
    }
    if (!MUTANT(COMMIT_AGAIN)) { end_prepared(self, &outcome); }
}

static void tell_committed(struct resolving *self) {
    tell(self, COMMAND_TXN_COMMITTED, COMMAND_REASON_NONE);
    self->answer.timestamp = self->record.commit;
    tell_outcome(self);
}

// Only a shard that has lost entries in a recovery leads to an order against the record. The record
// stands: stopping here would stop every replica, at each start.
static void tell_contradiction(const struct resolving *self, const char *order) {
    LOG_ERROR("apply.contradiction", LOG_U64("shard", self->shard->id.v), LOG_STR("order", order),
              LOG_STR("why", "a transaction has different outcomes on this shard and another"));
}

static void on_commit(struct resolving *self) {
    if (self->holder != NULL && self->order == 0) {
        commit_prepared(self);
        tell(self, COMMAND_TXN_COMMITTED, COMMAND_REASON_NONE);
        self->answer.timestamp = self->item->commit;
        return;
    }
    if (self->recorded && self->order == 0) {
        const bool committed = self->record.state == COMMAND_TXN_COMMITTED;
        if (!committed || !hlc_equal(self->record.commit, self->item->commit)) {
            tell_contradiction(self, "commit");
        }
        if (committed) {
            tell_committed(self);
        } else {
            tell(self, COMMAND_TXN_ABORTED, COMMAND_REASON_SUPERSEDED);
        }
        return;
    }
    // Committed and forgotten long ago.
    MARK("apply.commit_of_nothing");
    tell(self, COMMAND_TXN_NONE, COMMAND_REASON_NONE);
}

static void on_abort_of_prepared(struct resolving *self, bool probe) {
    if (self->order > 0) {
        tell(self, COMMAND_TXN_ABORTED, COMMAND_REASON_SUPERSEDED);
    } else if (self->order < 0) {
        tell(self, COMMAND_TXN_BUSY, COMMAND_REASON_NONE);
        self->answer.holder = self->item->txn;
    } else if (probe) {
        tell(self, COMMAND_TXN_PREPARED, COMMAND_REASON_NONE);
        self->answer.timestamp = self->holder->prepared;
        self->answer.until = self->holder->until;
        self->answer.counters = self->holder->counters;
    } else {
        tell(self, COMMAND_TXN_ABORTED, COMMAND_REASON_SUPERSEDED);
        end_prepared(self, NULL);
        keep_refusal(self);
    }
}

static void on_abort(struct resolving *self, bool probe) {
    if (self->holder != NULL) {
        on_abort_of_prepared(self, probe);
        return;
    }
    if (self->recorded && self->order == 0 && self->record.state == COMMAND_TXN_COMMITTED) {
        // Behind the horizon a participant that has dropped what it was told to forget answers a
        // late probe ABORTED, and whoever probed believes it.
        const bool late = apply__is_old(self->apply->kept_us, self->item->begin, self->now);
        if (!probe && !late) { tell_contradiction(self, "abort"); }
        tell_committed(self);
        return;
    }
    tell(self, COMMAND_TXN_ABORTED, COMMAND_REASON_SUPERSEDED);
    const bool higher = self->recorded && self->order > 0;
    const bool committed = self->recorded && self->record.state == COMMAND_TXN_COMMITTED;
    if (higher || committed) {
        tell_outcome(self);
        return;
    }
    const bool already = self->recorded && self->order == 0;
    const bool below_horizon =
        !self->recorded && apply__is_old(self->apply->kept_us, self->item->begin,
                                         apply__aging(self->apply, self->shard, self->now));
    const bool skips = probe && MUTANT(TOMBSTONE_SKIPPED);
    if (!already && !below_horizon && !skips) {
        MARK("apply.tombstone");
        const struct apply_record record = {.state = COMMAND_TXN_ABORTED,
                                            .attempt = self->item->attempt,
                                            .begin = self->item->begin,
                                            .ended = self->now};
        apply__record_put(self->apply, self->shard, self->item->txn, &record, SLICE_EMPTY);
    }
    keep_refusal(self);
}

static void on_forget(struct resolving *self) {
    tell(self, COMMAND_TXN_NONE, COMMAND_REASON_NONE);
    if (self->recorded) { apply__record_forget(self->apply, self->shard, self->item); }
    apply__raise_watermark(self->apply, self->shard, self->item->commit);
}

static void on_settle(struct resolving *self) {
    tell_outcome(self);
    if (self->answer.has_outcome) {
        const bool committed = self->answer.outcome.status == STATUS_OK;
        tell(self, committed ? COMMAND_TXN_COMMITTED : COMMAND_TXN_ABORTED, COMMAND_REASON_NONE);
        self->answer.timestamp = self->answer.outcome.timestamp;
        return;
    }
    // Older than outcomes are kept, but not resolved everywhere: it committed all the same.
    if (self->recorded && self->record.state == COMMAND_TXN_COMMITTED) {
        MARK("apply.settled_without_outcome");
        tell_committed(self);
        return;
    }
    if (self->holder != NULL && !MUTANT(SETTLES_PREPARED)) {
        tell(self, COMMAND_TXN_BUSY, COMMAND_REASON_NONE);
        self->answer.holder = self->item->txn;
        return;
    }
    MARK("apply.settled");
    tell(self, COMMAND_TXN_ABORTED, COMMAND_REASON_SETTLED);
    const struct command_outcome outcome = {
        .status = STATUS_CANCELLED, .timestamp = self->now, .user = self->item->user};
    keep_outcome(self, &outcome);
}

static void look(struct resolving *self) {
    const struct command_resolution *item = self->item;
    self->holder = lock_table_find(self->shard->locks, item->txn);
    if (self->holder != NULL) {
        self->order = txn_attempt_compare(self->holder->attempt, item->attempt);
        return;
    }
    self->recorded = apply__record_find(self->apply, self->shard, item->txn, self->now,
                                        &self->record) == STATUS_OK;
    if (self->recorded) { self->order = txn_attempt_compare(self->record.attempt, item->attempt); }
}

// Answers for a committed attempt that a merge has brought together with another one of its id.
static bool tell_rival(struct resolving *self) {
    const struct command_resolution *item = self->item;
    if (self->order == 0 || item->decision == COMMAND_DECIDE_FORGET ||
        item->decision == COMMAND_DECIDE_SETTLE) {
        return false;
    }
    self->answer.timestamp =
        apply__record_commit_of(self->apply, self->shard, item->txn, item->attempt, self->now);
    if (self->answer.timestamp.v == 0) { return false; }
    tell(self, COMMAND_TXN_COMMITTED, COMMAND_REASON_NONE);
    return true;
}

static void decide(struct resolving *self) {
    if (tell_rival(self)) { return; }
    switch (self->item->decision) {
    case COMMAND_DECIDE_COMMIT:
        on_commit(self);
        return;
    case COMMAND_DECIDE_ABORT:
        on_abort(self, false);
        return;
    case COMMAND_DECIDE_PROBE:
        on_abort(self, true);
        return;
    case COMMAND_DECIDE_FORGET:
        on_forget(self);
        return;
    case COMMAND_DECIDE_SETTLE:
        on_settle(self);
        return;
    case COMMAND_DECISION_COUNT:
        break;
    }
    ASSERT(false);  // the decoder lets no other decision pass
}

static void resolve_one(struct resolving *self) {
    look(self);
    decide(self);
}

// Returns an array that the caller frees, or NULL if any resolution is corrupt.
static struct command_resolution *decode(struct slice payload, uint32_t *out_count) {
    struct command_resolve_reader reader;
    if (command_resolve_open(&reader, payload) != STATUS_OK) { return NULL; }
    struct command_resolution *items = mem_realloc(NULL, reader.count * sizeof(*items));
    for (uint32_t i = 0; i < reader.count; i++) {
        if (command_resolve_next(&reader, &items[i]) != STATUS_OK) {
            mem_free(items);
            return NULL;
        }
    }
    *out_count = reader.count;
    return items;
}

// An abort or a probe leaves no record while another attempt is prepared or committed.
static bool is_of_retry(struct resolving *self) {
    const enum command_decision decision = self->item->decision;
    if (decision != COMMAND_DECIDE_ABORT && decision != COMMAND_DECIDE_PROBE) { return false; }
    look(self);
    if (MUTANT(TOMBSTONE_PREVIEWED) && self->holder == NULL && !self->recorded) { return true; }
    return self->order != 0 &&
           (self->holder != NULL || self->record.state == COMMAND_TXN_COMMITTED);
}

bool apply_preview_resolve(struct apply *self, struct shard_id shard, struct slice payload,
                           struct hlc_ts now, struct codec_writer *w) {
    uint32_t count = 0;
    struct command_resolution *items = decode(payload, &count);
    bool is_known = items != NULL;
    for (uint32_t i = 0; is_known && i < count; i++) {
        struct resolving resolving = {
            .apply = self, .shard = apply__shard(self, shard), .item = &items[i], .now = now};
        is_known = is_of_retry(&resolving);
        if (!is_known) { break; }
        decide(&resolving);  // a second look could miss the cache, and find no record
        command_txn_answer_encode(w, &resolving.answer);
    }
    ASSERT(engine_batch_count(self->batch) == 0);
    mem_free(items);
    return is_known;
}

// The commit of a prepared attempt needs only the receipts, unless the entry names its id again.
// Its legacy record may be large, and matters only for duplicate commits.
static void read_id(struct apply *self, const struct apply_shard *shard,
                    const struct command_resolution *item) {
    const struct lock_holder *holder = lock_table_find(shard->locks, item->txn);
    struct apply_id *id = apply__id(self, shard, item->txn);
    if (item->decision != COMMAND_DECIDE_COMMIT || holder == NULL || shard->has_rivals ||
        !txn_attempt_equal(holder->attempt, item->attempt) || id->is_loaded[APPLY_ID_RECEIPTS]) {
        apply__id_read(self, shard, item->txn);
        return;
    }
    id->is_loaded[APPLY_ID_RECORD] |= holder->is_legacy;
    (void)apply__id_get(self, shard, item->txn, APPLY_ID_RECEIPTS);
}

// Items see each other through `ids` and `merged`. That is enough, because transactions that
// are prepared together share no keys but merged ones.
bool apply__resolve_read(struct apply *self, const struct apply_shard *shard,
                         const struct command_resolution *items, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        if (items[i].decision != COMMAND_DECIDE_COMMIT) { continue; }
        const struct lock_holder *holder = lock_table_find(shard->locks, items[i].txn);
        if (holder == NULL || txn_attempt_compare(holder->attempt, items[i].attempt) != 0) {
            continue;
        }
        apply__read_ahead(self, shard, command_prepare_of(holder->prepare).part, items[i].commit);
    }
    return apply__reads_end(self);
}

void apply__resolve_unasked(struct apply *self, struct apply_shard *shard,
                            const struct command_resolution *items, uint32_t count,
                            struct hlc_ts now) {
    self->now = now;
    apply__ids_open(self, NULL);
    self->is_resolving = true;
    for (uint32_t i = 0; i < count; i++) {
        resolve_one(
            &(struct resolving){.apply = self, .shard = shard, .item = &items[i], .now = now});
    }
    self->is_resolving = false;
    apply__ids_close(self, NULL);
}

void apply__resolve(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                    struct apply_result *out) {
    uint32_t count = 0;
    struct command_resolution *items = decode(entry->payload, &count);
    if (items == NULL) {
        out->status = STATUS_INVALID_ARGUMENT;
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        read_id(self, shard, &items[i]);
    }
    if (!apply__resolve_read(self, shard, items, count)) {
        out->status = STATUS_NOT_CACHED;
        mem_free(items);
        return;
    }
    buf_reset(&self->result);
    self->is_resolving = true;
    for (uint32_t i = 0; i < count; i++) {
        const struct command_resolution *item = &items[i];
        struct resolving resolving = {
            .apply = self, .shard = shard, .item = item, .now = entry->timestamp};
        resolve_one(&resolving);
        // A watermark reaches every shard, and must not make the idle ones sweep again.
        if (item->decision != COMMAND_DECIDE_FORGET || resolving.recorded) {
            apply__note_writes(shard, entry->timestamp, entry->timestamp);
        }
        trace_note(self->trace, &item->txn,
                   (struct trace_event){.kind = TRACE_APPLIED,
                                        .what = (uint8_t)trace_of_decision(item->decision),
                                        .state = (uint8_t)resolving.answer.state,
                                        .reason = (uint8_t)resolving.answer.reason,
                                        .attempt = item->attempt.tag,
                                        .shard = shard->id.v,
                                        .value = resolving.answer.timestamp.v});
        apply__answer(self, &resolving.answer);
    }
    self->is_resolving = false;
    mem_free(items);
    *out = (struct apply_result){.status = STATUS_OK, .payload = buf_slice(&self->result)};
}
