// SPDX-License-Identifier: Apache-2.0
// What goes through the log: commits of one shard, prepares, resolutions, catalogue commands. The
// answer comes when the entry was applied.
//
// Whether something commits or prepares is decided there. Looking at the locks before only decides
// which request waits: a commit of one shard holds nothing and always waits; a prepare waits for
// younger ones only, and otherwise is proposed, to be refused for good (wait-die: a holder of locks
// never waits for a younger one, so there is no circle).
//
// Merges share their locks, so the log would not stop one whose result depends on an undecided
// transaction. The leader does (participant_merge.c), by the same rule of who waits.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_turns.h"
#include "dataplane/shard/shard_home.h"
#include "txn/apply/apply_preview.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_reach.h"
#include "txn/command/command_text.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>

static struct participant_exec *exec_of_proposal(struct replica_proposal *proposal) {
    return (struct participant_exec *)(void *)((char *)proposal -
                                               offsetof(struct participant_exec, proposal));
}

// --- Answers ---

// The commit timestamp is the outcome's: a repeat is told when its first copy committed.
static struct hlc_ts commit_timestamp(const struct participant_exec *self,
                                      const struct replica_proposal_result *result) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->applied.payload);
    const bool decoded = self->kind == COMMAND_COMMIT &&
                         result->applied.status != STATUS_ABORTED_RETRY &&
                         command_outcome_decode(&r, &outcome) == STATUS_OK;
    return decoded ? outcome.timestamp : result->timestamp;
}

static void answer_applied(const struct participant_exec *self,
                           const struct replica_proposal_result *result,
                           struct command_response *out) {
    const struct replica *replica = participant__replica(self);
    ASSERT(replica != NULL);
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    out->status = result->applied.status;
    out->payload = result->applied.payload;
    out->certificate = (struct command_certificate){
        .method = COMMAND_METHOD_LOG,
        .shard = self->shard,
        .config_epoch = replica_descriptor(replica)->config_epoch,
        .term = result->term,
        .index = result->index,
        .timestamp = commit_timestamp(self, result),
        .closed = frontiers.closed,
    };
    out->bounds.watermark = participant__publish(self, replica, result->timestamp);
    if (self->kind == COMMAND_COMMIT) {
        out->detail = slice_from_string(command_outcome_text(result->applied.status));
    }
}

// Tells the gateway that this very attempt has committed, and not an earlier copy of the request,
// whose timestamp would lie below the entry's.
static void confirm_reads(const struct participant_exec *self,
                          const struct replica_proposal_result *result,
                          struct command_response *out) {
    if (self->kind == COMMAND_COMMIT && out->status == STATUS_OK &&
        hlc_equal(out->certificate.timestamp, result->timestamp)) {
        out->bounds.unchanged_until = hlc_smaller(self->unchanged_until, result->timestamp);
    }
}

// What apply said of one attempt. False for other answers.
static bool txn_answer(const struct replica_proposal_result *result,
                       struct command_txn_answer *out) {
    struct codec_reader r;
    codec_reader_init(&r, result->applied.payload);
    return command_txn_answer_decode(&r, out) == STATUS_OK;
}

// A lock that was not there yet when the commit was proposed. Nothing happened: it waits like any
// other. True when it does.
static bool waits_after_all(struct participant_exec *self,
                            const struct replica_proposal_result *result) {
    struct command_txn_answer answer;
    if (self->kind != COMMAND_COMMIT || result->applied.status != STATUS_ABORTED_RETRY ||
        self->payload.size == 0 || !txn_answer(result, &answer) ||
        answer.reason != COMMAND_REASON_LOCKED) {
        return false;
    }
    MARK("participant.locked_when_applied");
    struct command_response refusal = {0};
    return !participant__park(self, answer.holder, &refusal);
}

static void note_prepare(struct participant_exec *self,
                         const struct replica_proposal_result *result) {
    struct command_txn_answer answer;
    if (self->kind != COMMAND_PREPARE || !txn_answer(result, &answer)) { return; }
    struct waitroom *room = self->participant->room;
    if (answer.state == COMMAND_TXN_PREPARED) { waitroom_note(room, self->shard); }
    // An attempt before this one was left behind: its recovery need not wait to notice.
    if (answer.state == COMMAND_TXN_BUSY) { waitroom_hurry(room, self->shard, answer.holder); }
}

// The log cannot say why a prepare was replaced by a probe: refuse_prepare has left that in `rows`.
static void explain_refusal(const struct participant_exec *self,
                            const struct replica_proposal_result *result,
                            struct command_response *out) {
    struct command_txn_answer answer;
    if (self->kind == COMMAND_PREPARE && self->rows.size > 0 && txn_answer(result, &answer) &&
        answer.state == COMMAND_TXN_ABORTED && !answer.has_outcome) {
        out->payload = buf_slice(&self->rows);
    }
}

// The log has decided. Waiters for what is now prepared go on waiting.
static void unlatch(struct participant_exec *self, const struct replica_proposal_result *result) {
    struct participant *participant = self->participant;
    struct command_txn_answer answer;
    if (!self->latched) { return; }
    self->latched = false;
    participant_latches_remove(&participant->latches, self->shard, self->waiter.txn);
    if (result->status == STATUS_OK && txn_answer(result, &answer) &&
        answer.state == COMMAND_TXN_PREPARED) {
        return;
    }
    waitroom_on_resolved(participant->room, self->shard, self->waiter.txn);
}

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    struct participant_exec *self = exec_of_proposal(proposal);
    struct participant *participant = self->participant;
    participant_inflight_remove(self->proposed);
    self->proposed = NULL;
    if (!participant__reported(self)) { return; }
    participant__note_pending(self);
    if (self->kind == COMMAND_PREPARE) {
        participant_latches_end_prepare(&participant->latches, self->shard);
    }
    unlatch(self, result);
    // Imported effects may precede those that the dispatcher takes for the first of their keys.
    if (self->kind == COMMAND_IMPORT) {
        dispatch_forget(participant->config.dispatch, self->shard);
    }
    struct command_response response = {0};
    const bool applied = result->status == STATUS_OK;
    participant__note_lock_use(self, applied ? result->applied.status : result->status);
    if (applied && participant__fence_refused(self, result->applied.status, &response)) {
        participant__exec_answer(self, &response);
        return;
    }
    if (applied && result->applied.status != STATUS_STALE_SHARD_MAP) {
        if (waits_after_all(self, result)) { return; }
        note_prepare(self, result);
        answer_applied(self, result, &response);
        confirm_reads(self, result, &response);
        explain_refusal(self, result, &response);
        if (self->kind == COMMAND_RETAIN) { participant__answer_space(self, &response); }
    } else {
        if (self->kind == COMMAND_ACTS && !MUTANT(LOST_REMOVAL_KEPT)) {
            dispatch_forget(participant->config.dispatch, self->shard);
        }
        participant__answer_route(self, applied ? result->applied.status : result->status,
                                  &response);
    }
    // Lost with its place in the log: it may commit yet.
    if (result->status == STATUS_UNAVAILABLE) { response.certificate.index = result->index; }
    participant__exec_answer(self, &response);
}

// --- Proposing ---

static bool is_of_txn(const struct participant_exec *self) {
    return self->kind == COMMAND_COMMIT || self->kind == COMMAND_PREPARE;
}

// A part without mutations may guard the deletes of another shard.
static bool only_removes(const struct participant_exec *self) {
    struct command_prepare_view prepare = {.part = self->payload};
    const bool is_part = self->kind == COMMAND_PREPARE;
    if (is_part && command_prepare_decode(self->payload, &prepare) != STATUS_OK) { return false; }
    return !command_commit_adds_data(prepare.part) &&
           (command_commit_mutations(prepare.part).mutation_count > 0 ||
            (is_part && !participant__aborts_exhausted(self->participant)));
}

// The reserve is for whatever frees space or locks. A committed id gets here only if the shard has
// no outcome for it, and must not be refused either.
static bool may_use_reserve(const struct participant_exec *self) {
    if (!is_of_txn(self)) {
        return self->kind == COMMAND_RESOLVE || self->kind == COMMAND_ACTS ||
               self->kind == COMMAND_RETAIN;
    }
    return (replica_has_space_for_deletes(participant__replica(self)) && only_removes(self)) ||
           apply_txn_state(self->participant->config.apply, self->shard, self->proposed_txn) ==
               COMMAND_TXN_COMMITTED;
}

static enum replica_pace pace_of(const struct participant_exec *self) {
    if (self->kind == COMMAND_PREPARE) { return REPLICA_PACE_PART; }
    return self->kind == COMMAND_COMMIT ? REPLICA_PACE_WHOLE : REPLICA_PACE_NEVER;
}

static void answer_slowed(struct participant_exec *self, struct command_response *out) {
    struct participant *participant = self->participant;
    codec_store_u32(participant->retry_after, self->proposal.retry_after_ms);
    out->payload = slice_make(participant->retry_after, sizeof(participant->retry_after));
    out->detail = slice_from_string(replica_table_debt_text(participant->config.table));
}

void participant__note_proposed(struct participant_exec *self) {
    self->pending = true;
    self->participant->pending++;
    story_blame(self->story, COMMAND_WAIT_REPLICATION);
    // The sender still has the payload; here it is gone with this turn.
    if (!self->lasting && self->kept.data == NULL) { self->payload = SLICE_EMPTY; }
}

// As in replica_proposal.
struct stamping {
    bool is_tracked;
    const struct replica_slot *slot;
    uint64_t cost;
};

static bool propose(struct participant_exec *self, struct replica *replica,
                    struct stamping stamping, struct command_response *out) {
    const char *too_new =
        command_too_new(self->kind, self->payload, env_version(self->participant->config.env));
    if (too_new != NULL) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, too_new);
        return true;
    }
    const bool as_it_is = self->entry.size == 0;
    self->proposal = (struct replica_proposal){.payload = as_it_is ? self->payload : self->entry,
                                               .shard_epoch = replica_descriptor(replica)->epoch,
                                               .is_tracked = stamping.is_tracked,
                                               .slot = stamping.slot,
                                               .done = on_proposed,
                                               .pace = pace_of(self),
                                               .cost = stamping.cost};
    self->proposal.in_reserve = replica_space_refusal(replica) != NULL && may_use_reserve(self);
    const enum status st = replica_propose(replica, &self->proposal);
    self->proposal.slot = NULL;
    if (st != STATUS_OK) {
        participant__answer_route(self, st, out);
        if (self->proposal.retry_after_ms != 0) { answer_slowed(self, out); }
        return true;
    }
    participant__note_proposed(self);
    if (self->kind == COMMAND_PREPARE) {
        participant_latches_begin_prepare(&self->participant->latches, self->shard);
    }
    return false;
}

bool participant__propose(struct participant_exec *self, struct replica *replica,
                          struct command_response *out) {
    return propose(self, replica, (struct stamping){.is_tracked = self->kind == COMMAND_RESOLVE},
                   out);
}

// The same for the transaction `proposed_txn`, in whose trace it shows.
static bool propose_of(struct participant_exec *self, struct replica *replica,
                       struct stamping stamping, struct trace_event event,
                       struct command_response *out) {
    const struct txn_id id = self->proposed_txn;
    const bool ended = propose(self, replica, stamping, out);
    if (!ended) {
        event.kind = TRACE_PROPOSED;
        event.shard = self->shard.v;
        trace_note(self->participant->config.trace, &id, event);
    }
    return ended;
}

// Proposes the commit, or `prepare` unless that is NULL, and shows its writes to later checks. Only
// these entries give a commit its timestamp. If the request has to wait for a unique one, it has
// not ended and is not pending.
static bool propose_writes(struct participant_exec *self, struct replica *replica,
                           enum participant_merges merges,
                           const struct command_prepare_view *prepare,
                           struct command_response *out) {
    ASSERT(merges != PARTICIPANT_MERGES_DEPEND);
    ASSERT(self->proposed == NULL);
    const struct participant_config *config = &self->participant->config;
    const struct slice start = bytes_slice(replica_descriptor(replica)->start);
    const struct slice commit = prepare != NULL ? prepare->part : self->payload;
    struct replica_slot slot = {0};
    const struct stamping stamping = {.is_tracked = merges != PARTICIPANT_MERGES_NO_EFFECT,
                                      .slot = shard_key_has_record(start) ? &slot : NULL,
                                      .cost = command_commit_cost(commit)};
    if (stamping.slot != NULL && replica_is_ready(replica)) {
        const char *why = config->may_stamp(config->ctx, shard_keyspace_of(start), &slot);
        if (why != NULL) { return participant__wait_a_moment(self, why, out); }
    }
    const struct trace_event event = {.what = prepare != NULL ? TRACE_PREPARE : TRACE_ONE_PHASE,
                                      .attempt = prepare != NULL ? prepare->attempt.tag : 0};
    if (stamping.cost < SHARD_BULK_COST && !self->is_background) {
        replica_note_foreground(replica);
    }
    if (propose_of(self, replica, stamping, event, out)) { return true; }
    participant__publish_proposal(self, replica);
    if (stamping.is_tracked && !MUTANT(MERGE_IGNORES_INFLIGHT)) {
        self->proposed = participant_inflight_add(&self->participant->inflight, commit, prepare);
    }
    return false;
}

// --- Retries on a full disk ---

// Returns true if the applied state decides the request, and writes the result's payload.
static bool preview(const struct participant_exec *self, struct codec_writer *w,
                    struct apply_result *out) {
    const struct participant *participant = self->participant;
    struct apply *apply = participant->config.apply;
    if (self->kind == COMMAND_COMMIT) {
        if (!apply_retry_result(apply, self->shard, self->payload, out)) { return false; }
        codec_put_raw(w, out->payload);
        return true;
    }
    const struct hlc_ts now = hlc_peek(participant->config.hlc, participant__wall(participant));
    return self->kind == COMMAND_PREPARE
               ? apply_preview_prepare(apply, self->shard, self->payload, now, w)
               : apply_preview_resolve(apply, self->shard, self->payload, now, w);
}

bool participant__is_undecided(const struct participant_exec *self, const struct replica *replica,
                               struct txn_id txn) {
    for (struct replica_proposal *it = NULL; (it = replica_next_pending(replica, it)) != NULL;) {
        if (it->done != on_proposed || MUTANT(PENDING_RETRY_REFUSED)) { continue; }
        const struct participant_exec *other = exec_of_proposal(it);
        if (is_of_txn(other) && txn_id_equal(other->proposed_txn, txn)) { return true; }
    }
    return lock_table_find(participant__locks(self), txn) != NULL &&
           !MUTANT(PREPARED_RETRY_REFUSED);
}

// A retry must get its outcome, without using the log space that reads and elections need. Returns
// true if *out is the answer. `txn` is NULL for resolutions.
static bool answers_from_state(struct participant_exec *self, const struct replica *replica,
                               const struct txn_id *txn, struct command_response *out) {
    if (!replica_is_ready(replica) || MUTANT(FULL_DISK_REFUSES_RETRY)) { return false; }
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    struct replica_proposal_result result = {.term = frontiers.term, .index = frontiers.applied};
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    const bool is_known = preview(self, &w, &result.applied);
    if (apply_lookups_missed(self->participant->config.apply)) { return true; }  // it waits
    if (is_known && w.status == STATUS_OK) {
        result.applied.payload = buf_slice(&self->rows);
        note_prepare(self, &result);
        answer_applied(self, &result, out);
        return true;
    }
    participant_recycle(self->participant, &self->rows);
    if (!is_known && (txn == NULL || !participant__is_undecided(self, replica, *txn))) {
        return false;
    }
    // With an index, the router asks again, and reports UNKNOWN_OUTCOME if it runs out of time.
    participant__refuse(out, STATUS_UNAVAILABLE, "an earlier request with this id is in progress");
    out->certificate.index = MUTANT(PENDING_RETRY_FAILS) ? 0 : frontiers.last;
    return true;
}

static bool answers_retry(struct participant_exec *self, const struct replica *replica,
                          const struct txn_id *txn, struct command_response *out) {
    return replica_space_refusal(replica) != NULL && answers_from_state(self, replica, txn, out);
}

// Only a lease shows that no later leader has committed the id.
static void answer_no_space(struct participant_exec *self, const struct replica *replica,
                            struct command_response *out) {
    const bool is_current = participant__has_lease(replica) || MUTANT(NO_SPACE_WITHOUT_LEASE);
    participant__answer_route(self, is_current ? STATUS_NO_SPACE : STATUS_UNAVAILABLE, out);
}

// Follows answers_retry, and precedes the refusals that would make a gateway log an abort.
static bool lacks_space(struct participant_exec *self, const struct replica *replica,
                        struct txn_id txn, struct command_response *out) {
    if (replica_space_refusal(replica) == NULL || !replica_is_ready(replica)) { return false; }
    self->proposed_txn = txn;
    if (may_use_reserve(self)) { return false; }
    answer_no_space(self, replica, out);
    return true;
}

// Follows the same rules as a full disk. Returns true if *out is the answer.
static bool exceeds_quota(struct participant_exec *self, const struct replica *replica,
                          struct txn_id txn, struct slice commit, struct command_response *out) {
    const struct participant_config *config = &self->participant->config;
    const char *why = config->quota_refusal != NULL
                          ? config->quota_refusal(config->ctx, replica, commit.size)
                          : NULL;
    if (why == NULL || !replica_is_ready(replica) ||
        participant__is_exempt_from_quota(self, commit)) {
        return false;
    }
    if (answers_from_state(self, replica, &txn, out)) { return true; }
    if (apply_txn_state(config->apply, self->shard, txn) == COMMAND_TXN_COMMITTED) { return false; }
    answer_no_space(self, replica, out);
    if (out->status == STATUS_NO_SPACE) { out->detail = slice_from_string(why); }
    return true;
}

// --- Commits of one shard ---

// The youngest in the way of the commit, which is verified: it holds locks, or is about to.
static bool conflicts(const struct participant_exec *self, struct txn_id txn, struct slice commit,
                      struct lock_conflict *out) {
    const struct lock_table *locks = participant__locks(self);
    const struct lock_table *latches =
        participant_latches_of(&self->participant->latches, self->shard);
    struct lock_conflict latch;
    const bool locked = locks != NULL && lock_table_count(locks) > 0 &&
                        lock_table_conflicts(locks, txn, commit, out);
    if (latches == NULL || !lock_table_conflicts(latches, txn, commit, &latch)) { return locked; }
    MARK("participant.latched");
    // A wait is for an id: the age of the attempt that holds its locks counts, not that of a
    // repeat.
    if (locked && lock_table_find(locks, latch.holder->txn) != NULL) { return true; }
    if (!locked || txn_is_older(out->holder->begin, out->holder->txn, latch.holder->begin,
                                latch.holder->txn)) {
        *out = latch;
    }
    return true;
}

// What the log is about to lock. Proposals of an id that is here already are not latched.
static void latch(struct participant_exec *self, const struct command_prepare_view *prepare,
                  struct slice payload) {
    struct participant_latches *latches = &self->participant->latches;
    const struct lock_table *others = participant_latches_of(latches, self->shard);
    if (others != NULL && lock_table_find(others, prepare->txn) != NULL) { return; }
    const struct lock_holder holder = {.txn = prepare->txn,
                                       .attempt = prepare->attempt,
                                       .begin = prepare->begin,
                                       .prepared = HLC_MAX,  // behind all others
                                       .prepare = payload};
    self->waiter.txn = prepare->txn;
    self->latched = true;
    participant_latches_add(latches, self->shard, &holder);
}

static bool may_differ_on_retry(struct slice commit) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    struct command_mutation only;
    return command_commit_each(&reader, &only) &&
           (command_topic_of(&only) > COMMAND_TOPICS_MAX ||
            (only.kind == COMMAND_MERGE && shard_key_is_in_home(only.key)));
}

// The entry of a commit that may be repeated in another order, or with another topic generation
// or list of homes.
static void name_request(struct participant_exec *self, const struct command_commit_reader *commit,
                         struct buf *entry) {
    const uint32_t count = commit->read_count + commit->condition_count + commit->mutation_count;
    if (count < 2 && !may_differ_on_retry(self->payload)) { return; }
    if (command_completion_of(self->payload).has_hashes) { return; }
    struct codec_writer w;
    codec_writer_init(&w, entry);
    command_named_encode(&w, command_commit_name(self->payload), self->payload);
    // Without memory it goes as it is, and repeats are known by their bytes.
    if (w.status == STATUS_OK) { self->entry = buf_slice(entry); }
}

// A proposal has its place in the log, so a bulk commit lets smaller ones pass before it gets one.
static bool yields(struct participant_exec *self, const struct replica *replica) {
    enum { POLL_NS = 1000000, YIELD_NS_MAX = 200000000 };
    return replica_should_yield(replica, command_commit_cost(self->payload)) &&
           participant__park_for(self, POLL_NS, self->arrived_ns + YIELD_NS_MAX);
}

// A commit that has waited for a lock or claim has usually lost to its holder. Under a lease, and
// with nothing of its ID in flight, the log could only say the same. Returns true if *out is the
// answer.
static bool refuses_stale(struct participant_exec *self, const struct replica *replica,
                          struct txn_id txn, struct command_response *out) {
    struct command_txn_answer why;
    if (txn_id_is_zero(self->waiter.holder) || !replica_is_ready(replica) ||
        !participant__has_lease(replica) ||
        !participant__is_stale(self, txn, self->payload, &why) ||
        participant__is_undecided(self, replica, txn)) {
        return false;
    }
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_txn_answer_encode(&w, &why);
    if (w.status != STATUS_OK) {
        participant_recycle(self->participant, &self->rows);
        return false;
    }
    MARK("participant.stale_commit");
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    const struct replica_proposal_result result = {
        .term = frontiers.term,
        .index = frontiers.applied,
        .timestamp = why.timestamp,
        .applied = {.status = STATUS_ABORTED_RETRY, .payload = buf_slice(&self->rows)}};
    answer_applied(self, &result, out);
    out->certificate.method = COMMAND_METHOD_LEASE;
    participant__unreserve(self, txn);
    return true;
}

bool participant__exec_commit(struct participant_exec *self, struct replica *replica,
                              struct command_response *out) {
    if (yields(self, replica)) { return false; }
    if (!command_commit_fits(self->payload, replica_descriptor(replica))) {
        const bool decodes = command_commit_verify(self->payload) == STATUS_OK;
        participant__refuse(out, STATUS_INVALID_ARGUMENT,
                            decodes ? "a key of the commit is outside the shard"
                                    : "cannot decode the commit");
        return true;
    }
    struct command_commit_reader reader;
    const enum status st = command_commit_open(&reader, self->payload);
    ASSERT(st == STATUS_OK);
    if (participant__fence_stops_write(self, reader.txn, self->payload, out)) { return true; }
    if (answers_retry(self, replica, &reader.txn, out)) { return true; }
    if (lacks_space(self, replica, reader.txn, out)) { return true; }
    if (exceeds_quota(self, replica, reader.txn, self->payload, out)) { return true; }
    if (participant__refuses_sets(self, replica, self->payload, out)) { return true; }
    if (participant__refuses_emits(self, reader.txn, self->payload, false, out)) { return true; }
    if (refuses_stale(self, replica, reader.txn, out)) { return true; }
    if (participant__awaits_turn(self, &reader)) { return false; }
    struct lock_conflict conflict;
    if (conflicts(self, reader.txn, self->payload, &conflict)) {
        self->waiter.txn = reader.txn;
        participant__reserve(self, self->payload, false);
        return participant__park(self, conflict.holder->txn, out);
    }
    const struct slice commit = self->payload;
    struct participant_blocker blocker;
    const enum participant_merges merges = participant__check_merges(self, commit, &blocker);
    if (merges == PARTICIPANT_MERGES_DEPEND) {
        self->waiter.txn = reader.txn;
        participant__reserve(self, commit, true);
        return participant__park(self, blocker.txn, out);
    }
    bool ended = false;
    if (participant__waits_for_claim(self, reader.txn, self->payload, out, &ended)) {
        return ended;
    }
    struct buf entry = participant__buf_take(self->participant);
    name_request(self, &reader, &entry);
    const bool has_own_reads = reader.read_count > 0 && command_completion_of(commit).has_hashes;
    self->unchanged_until = has_own_reads ? HLC_MAX : HLC_ZERO;
    self->proposed_txn = reader.txn;
    ended = propose_writes(self, replica, merges, NULL, out);
    if (self->pending) { participant__note_lock_proposal(self); }
    participant__unreserve(self, reader.txn);
    self->entry = SLICE_EMPTY;  // the log has its own copy
    participant_recycle(self->participant, &entry);
    return ended;
}

// --- Transactions over several shards ---

// Refuses the attempt by proposing a probe in its place. Unlike an abort, a probe
// spares an attempt that an earlier copy of the request has prepared.
static bool refuse_prepare(struct participant_exec *self, struct replica *replica,
                           const struct command_prepare_view *prepare,
                           const struct command_txn_answer *why, struct command_response *out) {
    const struct command_resolution probe = {.txn = prepare->txn,
                                             .attempt = prepare->attempt,
                                             .begin = prepare->begin,
                                             .decision = COMMAND_DECIDE_PROBE};
    const struct trace_event event = {.what = (uint8_t)trace_of_decision(probe.decision),
                                      .attempt = probe.attempt.tag};
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_txn_answer_encode(&w, why);
    if (w.status != STATUS_OK) { buf_reset(&self->rows); }  // the probe's own answer will do
    struct buf entry = participant__buf_take(self->participant);
    codec_writer_init(&w, &entry);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &probe);
    out->status = w.status;
    self->entry = buf_slice(&entry);
    self->proposed_txn = probe.txn;
    const bool ended = w.status != STATUS_OK ||
                       propose_of(self, replica, (struct stamping){.is_tracked = true}, event, out);
    self->entry = SLICE_EMPTY;
    participant_recycle(self->participant, &entry);
    return ended;
}

static bool may_wait(const struct participant_exec *self,
                     const struct command_prepare_view *prepare,
                     const struct participant_blocker *blocker) {
    return self->alone || txn_is_older(prepare->begin, prepare->txn, blocker->begin, blocker->txn);
}

static bool is_prepared(const struct participant_exec *self,
                        const struct command_prepare_view *prepare) {
    const struct lock_holder *holder = lock_table_find(participant__locks(self), prepare->txn);
    return holder != NULL && txn_attempt_equal(holder->attempt, prepare->attempt);
}

static bool admit_prepare(struct participant_exec *self, struct replica *replica,
                          const struct command_prepare_view *prepare,
                          struct command_response *out) {
    struct participant_blocker blocker = {0};
    enum participant_merges merges = PARTICIPANT_MERGES_NO_EFFECT;
    if (!is_prepared(self, prepare)) {
        merges = participant__check_merges(self, prepare->part, &blocker);
    }
    struct lock_conflict conflict;
    const bool locked = conflicts(self, prepare->txn, prepare->part, &conflict);
    if (locked) {
        blocker = (struct participant_blocker){conflict.holder->txn, conflict.holder->begin,
                                               conflict.key};
        // The holder may commit first, and replace the value that the merges were checked against.
        if (merges != PARTICIPANT_MERGES_UNSHARED && !MUTANT(MERGE_PASSES_LOCK)) {
            merges = PARTICIPANT_MERGES_DEPEND;
        }
    }
    const bool depends = merges == PARTICIPANT_MERGES_DEPEND;
    if ((locked || depends) && may_wait(self, prepare, &blocker)) {
        self->waiter.txn = prepare->txn;
        self->waiter.attempt = prepare->attempt;
        self->begin = prepare->begin;
        participant__reserve(self, prepare->part, depends);
        return participant__park(self, blocker.txn, out);
    }
    enum participant_yield yield =
        depends ? PARTICIPANT_ABORTS : participant__yield_to_starving(self, prepare, &blocker);
    if (yield == PARTICIPANT_PROCEEDS) {
        yield = participant__yield_to_reservation(self, prepare, &blocker);
    }
    if (yield == PARTICIPANT_WAITS) { return false; }
    if (yield == PARTICIPANT_ABORTS) {
        const struct command_txn_answer why = {.state = COMMAND_TXN_ABORTED,
                                               .reason = COMMAND_REASON_LOCKED,
                                               .holder = blocker.txn,
                                               .key = blocker.key};
        return refuse_prepare(self, replica, prepare, &why, out);
    }
    bool ended = false;
    if (participant__waits_for_claim(self, prepare->txn, prepare->part, out, &ended)) {
        return ended;
    }
    const struct slice payload = self->payload;
    self->proposed_txn = prepare->txn;
    if (propose_writes(self, replica, merges, prepare, out)) { return true; }
    if (self->pending && !locked) {
        latch(self, prepare, payload);
        participant__unreserve(self, prepare->txn);
    }
    return false;
}

// The log does not say who prepared, so locks are charged to keyspaces. Root would therefore never
// exhaust its reserve, and loses its privilege instead when the pool is far over its capacity.
static bool refuses_locks(const struct participant_exec *self, const struct replica *replica,
                          const struct command_prepare_view *prepare,
                          struct command_response *out) {
    const struct fair_pool *pool = self->participant->latches.pool;
    uint64_t owner = self->owner;
    if (fair_owner_is_privileged(owner) && pool->used >= pool->capacity + pool->capacity / 2) {
        owner =
            participant_owner(self->kind, bytes_slice(replica_descriptor(replica)->start), false);
    }
    if (fair_pool_admits(pool, owner, prepare->part.size) || is_prepared(self, prepare)) {
        return false;
    }
    participant__refuse(out, STATUS_OVERLOADED,
                        "prepared transactions on the leader are using too much memory "
                        "(limits.memory_mb); commit fewer large ones at once");
    return true;
}

bool participant__exec_prepare(struct participant_exec *self, struct replica *replica,
                               struct command_response *out) {
    struct command_prepare_view prepare;
    if (command_prepare_decode(self->payload, &prepare) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the prepare");
        return true;
    }
    if (!command_commit_fits(prepare.part, replica_descriptor(replica))) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT,
                            "a key of this part of the transaction is outside the shard");
        return true;
    }
    if (participant__fence_stops_write(self, prepare.txn, prepare.part, out)) { return true; }
    if (answers_retry(self, replica, &prepare.txn, out)) { return true; }
    if (lacks_space(self, replica, prepare.txn, out)) { return true; }
    if (exceeds_quota(self, replica, prepare.txn, prepare.part, out)) { return true; }
    if (!is_prepared(self, &prepare) &&
        participant__refuses_emits(self, prepare.txn, prepare.part, prepare.relays, out)) {
        return true;
    }
    bool ended = false;
    if (participant__waits_for_split(self, prepare.txn, out, &ended)) { return ended; }
    if (refuses_locks(self, replica, &prepare, out)) { return true; }
    if (participant__refuses_sets(self, replica, prepare.part, out)) { return true; }
    struct command_txn_answer why;
    if (participant__is_stale(self, prepare.txn, prepare.part, &why)) {
        return refuse_prepare(self, replica, &prepare, &why, out);
    }
    return admit_prepare(self, replica, &prepare, out);
}

static void trace_resolution(const struct participant_exec *self,
                             const struct command_resolution *resolution) {
    trace_note(self->participant->config.trace, &resolution->txn,
               (struct trace_event){.kind = TRACE_PROPOSED,
                                    .what = (uint8_t)trace_of_decision(resolution->decision),
                                    .shard = self->shard.v,
                                    .attempt = resolution->attempt.tag,
                                    .value = resolution->commit.v});
}

// Entries of this shard shall lie above all that they resolve. False for bytes that mean nothing.
static bool adopt_decided(struct participant_exec *self) {
    struct hlc_clock *hlc = self->participant->config.hlc;
    struct command_resolve_reader reader;
    struct hlc_ts largest = HLC_ZERO;
    enum status st = command_resolve_open(&reader, self->payload);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.count; i++) {
        struct command_resolution resolution = {0};
        st = command_resolve_next(&reader, &resolution);
        if (st == STATUS_OK) { trace_resolution(self, &resolution); }
        if (st == STATUS_OK && resolution.decision == COMMAND_DECIDE_COMMIT) {
            largest = hlc_larger(largest, resolution.commit);
        }
    }
    if (st != STATUS_OK || hlc_equal(largest, HLC_MAX)) { return false; }
    if (!MUTANT(DECIDED_NOT_ADOPTED)) { hlc_adopt(hlc, largest); }
    return true;
}

bool participant__exec_resolve(struct participant_exec *self, struct replica *replica,
                               struct command_response *out) {
    if (!adopt_decided(self)) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the resolutions");
        return true;
    }
    return answers_retry(self, replica, NULL, out) ||
           participant__refuses_aborts(self, replica, out) ||
           participant__propose_resolutions(self, replica, out);
}
