// SPDX-License-Identifier: Apache-2.0
// What a client is told of a transaction over several shards, in the form in which it would be told
// of one: an outcome as payload, and the home's answer as certificate.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply.h"
#include "txn/command/command_text.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/router/router_count.h"

#include <stdio.h>
#include <string.h>

static const char text_reused[] = "transaction id: already used for a different commit";
static const char text_settled[] = "transaction id: a status check settled it as aborted before "
                                   "the commit arrived; retry with a new id";
static const char text_horizon[] = "the transaction began too long ago";
static const char text_forgotten[] = "the commit was delayed for so long that its outcome may have "
                                     "expired; read its keys to find out whether it applied";
#define TEXT_STALE "key \"%s\" was changed after it was read"

void gateway__key_text(struct slice key, char out[GATEWAY_KEY_TEXT_SIZE]) {
    static const char digits[] = "0123456789abcdef";
    enum { ESCAPED_SIZE = 4, TAIL_SIZE = 4 };
    size_t at = 0;
    size_t i = key.size < SHARD_KEYSPACE_PREFIX_SIZE ? 0 : SHARD_KEYSPACE_PREFIX_SIZE;
    for (; i < key.size && at + ESCAPED_SIZE + TAIL_SIZE <= GATEWAY_KEY_TEXT_SIZE; i++) {
        const uint8_t c = key.data[i];
        if (c >= ' ' && c < 0x7f && c != '\\') {
            out[at++] = (char)c;
        } else {
            out[at++] = '\\';
            out[at++] = 'x';
            out[at++] = digits[c >> 4];
            out[at++] = digits[c & 0xf];
        }
    }
    const char *tail = i < key.size ? "..." : "";
    memcpy(out + at, tail, strlen(tail) + 1);
}

// --- One way out ---

static void end(struct gateway_txn *txn, const struct router_result *result) {
    struct gateway *self = txn->gateway;
    struct router_call *call = txn->call;
    ASSERT(call != NULL);
    txn->call = NULL;
    call->id = 0;
    // The commit went to one shard before that was split: only a shard can say that it failed.
    const struct router_result doubt = {
        .status = STATUS_UNKNOWN_OUTCOME, .detail = result->detail, .barrier = result->barrier};
    if (call->maybe_applied && result->certificate.method == COMMAND_METHOD_NONE) {
        result = &doubt;
    }
    const bool committed = result->status == STATUS_OK;
    const bool unknown = result->status == STATUS_UNKNOWN_OUTCOME;
    self->stats.committed += committed ? 1 : 0;
    self->stats.unknown += unknown ? 1 : 0;
    self->stats.aborted += committed || unknown ? 0 : 1;
    router_count_commit("many", result->status, gateway__now(self) - txn->started_ns);
    gateway__trace(txn,
                   (struct trace_event){.kind = TRACE_TOLD,
                                        .state = (uint8_t)result->status,
                                        .value = committed ? result->certificate.timestamp.v : 0});
    call->done(call, result);
}

static void end_text(struct gateway_txn *txn, enum status st, bool certified, const char *text) {
    struct router_result result = {.status = st, .detail = slice_from_string(text)};
    if (certified) { result.certificate = txn->home; }
    if (st == txn->refusal) {
        result.retry_after_ms = txn->retry_after_ms;
        result.barrier = txn->barrier;
    }
    end(txn, &result);
}

static void end_outcome(struct gateway_txn *txn, const struct command_outcome *outcome) {
    struct gateway *self = txn->gateway;
    struct router_result result = {.status = outcome->status, .certificate = txn->home};
    struct codec_writer w = codec_rewrite(&self->told);
    command_outcome_encode(&w, outcome);
    ASSERT(w.status == STATUS_OK);  // a few bytes, and the buffer keeps its memory
    if (outcome->status == STATUS_FAILED_PRECONDITION) {
        codec_put_slice(&w, txn->why_is_merge ? buf_slice(&txn->why_key) : SLICE_EMPTY);
    }
    if (!MUTANT(PUBLISHES_FIRST_PREPARE)) { result.certificate.timestamp = outcome->timestamp; }
    result.payload = buf_slice(&self->told);
    result.detail = slice_from_string(command_outcome_text(outcome->status));
    if (outcome->status == STATUS_CANCELLED) { result.detail = slice_from_string(text_settled); }
    end(txn, &result);
}

// As a shard tells a commit of its own that read what has changed since: with an answer.
static void end_conflict(struct gateway_txn *txn, const char *text) {
    struct gateway *self = txn->gateway;
    struct command_txn_answer answer = txn->coordinator.why;
    answer.key = buf_slice(&txn->why_key);
    answer.has_outcome = false;
    if (answer.reason == COMMAND_REASON_ASSUMPTION) {
        answer.failed_condition = gateway__condition_place(txn);
    }
    struct codec_writer w = codec_rewrite(&self->told);
    command_txn_answer_encode(&w, &answer);
    const struct router_result result = {.status = STATUS_ABORTED_RETRY,
                                         .certificate = txn->home,
                                         .payload = w.status == STATUS_OK ? buf_slice(&self->told)
                                                                          : SLICE_EMPTY,
                                         .detail = slice_from_string(text)};
    end(txn, &result);
}

// --- Results ---

static void tell_committed(struct gateway_txn *txn) {
    const struct command_outcome outcome = {.status = STATUS_OK,
                                            .timestamp = txn->coordinator.commit,
                                            .counters = txn->coordinator.counters,
                                            .request_hash = txn->request_hash};
    end_outcome(txn, &outcome);
}

static bool is_of_request(const struct gateway_txn *txn, const struct command_outcome *outcome) {
    const uint64_t hash = outcome->request_hash;
    if (outcome->origin.keyspace != 0) {
        // gateway_attempt_result checks a completed commit.
        return txn->completion.has_hashes ||
               command_origin_matches(&outcome->origin, txn->call->payload, hash);
    }
    return hash == txn->request_hash || hash == txn->sent_hash;
}

static void tell_kept(struct gateway_txn *txn) {
    const struct command_outcome *outcome = &txn->coordinator.outcome;
    const bool settled = outcome->status == STATUS_CANCELLED;
    const bool refused = txn->coordinator.why.reason == COMMAND_REASON_OTHER_REQUEST;
    if (refused || (!settled && !is_of_request(txn, outcome))) {
        end_text(txn, STATUS_INVALID_ARGUMENT, true, text_reused);
    } else {
        MARK("gateway.kept_outcome");
        end_outcome(txn, outcome);
    }
}

static const char *conflict_text(const struct gateway_txn *txn, char out[GATEWAY_TEXT_SIZE]) {
    char key[GATEWAY_KEY_TEXT_SIZE];
    gateway__key_text(buf_slice(&txn->why_key), key);
    const enum command_txn_reason reason = txn->coordinator.why.reason;
    if (reason == COMMAND_REASON_READ || reason == COMMAND_REASON_ASSUMPTION) {
        (void)snprintf(out, GATEWAY_TEXT_SIZE, TEXT_STALE, key);
    } else if (reason == COMMAND_REASON_CUTOFF) {
        return "the indexes of a collection may have changed during the commit";
    } else if (txn->coordinator.too_late) {
        (void)snprintf(
            out, GATEWAY_TEXT_SIZE,
            "a counter or a key in the reads or conditions expired during the commit; attempts: %u",
            txn->attempts);
    } else if (reason == COMMAND_REASON_LOCKED) {
        (void)snprintf(out, GATEWAY_TEXT_SIZE,
                       "key \"%s\" is locked by another transaction; attempts: %u", key,
                       txn->attempts);
    } else {
        (void)snprintf(out, GATEWAY_TEXT_SIZE,
                       "interrupted by another attempt or by transaction recovery; attempts: %u",
                       txn->attempts);
    }
    return out;
}

// A shard that has dropped the record of a committed transaction reports it as aborted. The margin
// covers any difference between this node's clock and the shard's.
static bool may_be_forgotten(const struct gateway_txn *txn) {
    const struct coordinator *coordinator = &txn->coordinator;
    const bool has_committed = coordinator->has_outcome && coordinator->outcome.status == STATUS_OK;
    return !has_committed && !MUTANT(TOLD_TOO_LATE) &&
           hlc_before(hlc_add_us(txn->first_attempt, APPLY_OUTCOME_KEPT_US / 2),
                      txn->home.timestamp);
}

bool gateway__tell_result(struct gateway_txn *txn) {
    const struct coordinator *coordinator = &txn->coordinator;
    ASSERT(txn->call != NULL && coordinator_may_tell(coordinator));
    char text[GATEWAY_TEXT_SIZE];
    if (coordinator->result == COORDINATOR_COMMITTED) {
        tell_committed(txn);
    } else if (may_be_forgotten(txn)) {
        end_text(txn, STATUS_UNKNOWN_OUTCOME, false, text_forgotten);
    } else if (coordinator->has_outcome) {
        tell_kept(txn);
    } else if (coordinator->why.reason == COMMAND_REASON_OTHER_REQUEST) {
        end_text(txn, STATUS_INVALID_ARGUMENT, true, text_reused);
    } else if (coordinator->why.reason == COMMAND_REASON_SETTLED) {
        end_text(txn, STATUS_CANCELLED, true, text_settled);
    } else if (txn->refusal != STATUS_OK) {
        // Nothing of it stands: a prepare was refused before it came to a log.
        end_text(txn, txn->refusal, false, txn->text);
    } else if (coordinator->why.reason == COMMAND_REASON_CUTOFF &&
               command_completion_of(txn->call->payload).schema_at.v == 0) {
        end_text(txn, STATUS_UNAVAILABLE, false, COMMAND_UNGUARDED_TEXT);
    } else if (coordinator->why.reason == COMMAND_REASON_READ ||
               coordinator->why.reason == COMMAND_REASON_ASSUMPTION ||
               coordinator->why.reason == COMMAND_REASON_CUTOFF) {
        end_conflict(txn, conflict_text(txn, text));
    } else if (coordinator->why.reason == COMMAND_REASON_HORIZON) {
        end_conflict(txn, text_horizon);
    } else {
        return false;
    }
    return true;
}

void gateway__tell_conflict(struct gateway_txn *txn) {
    char text[GATEWAY_TEXT_SIZE];
    end_conflict(txn, conflict_text(txn, text));
}

void gateway__tell_stale(struct gateway *self, struct router_call *call,
                         const struct gateway_key_set *set, bool is_one_phase) {
    char key[GATEWAY_KEY_TEXT_SIZE];
    char text[GATEWAY_TEXT_SIZE];
    const struct command_txn_answer answer = {.state = COMMAND_TXN_ABORTED,
                                              .reason = COMMAND_REASON_READ,
                                              .timestamp = set->stale_at,
                                              .key = set->stale->name};
    gateway__key_text(answer.key, key);
    (void)snprintf(text, sizeof(text), TEXT_STALE, key);
    struct codec_writer w = codec_rewrite(&self->told);
    command_txn_answer_encode(&w, &answer);
    struct router_result result = {.status = STATUS_ABORTED_RETRY,
                                   .detail = slice_from_string(text)};
    if (w.status == STATUS_OK) { result.payload = buf_slice(&self->told); }
    router_count_commit(is_one_phase ? "one" : "many", result.status,
                        gateway__now(self) - set->arrived_ns);
    trace_note(self->config.trace, &set->txn,
               (struct trace_event){.kind = TRACE_TOLD, .state = (uint8_t)result.status});
    call->done(call, &result);
}

void gateway__tell_refused(struct gateway_txn *txn, enum status st, const char *text) {
    end_text(txn, st, false, text);
}

void gateway__tell_open(struct gateway_txn *txn, enum status otherwise) {
    char text[GATEWAY_TEXT_SIZE];
    const bool running = txn->state == GATEWAY_TXN_RUNNING;
    // No aborted attempt need precede this one, so an earlier request may have committed.
    const bool may_be_retry = txn->begins_at_full && !MUTANT(FULL_TIMEOUT_ABORTS);
    if (running && !coordinator_may_tell(&txn->coordinator) &&
        (may_be_retry || !coordinator_may_abandon(&txn->coordinator))) {
        uint32_t known = 0;
        for (uint32_t i = 0; i < txn->coordinator.count; i++) {
            known += txn->participants[i].state != COMMAND_TXN_NONE ? 1 : 0;
        }
        (void)snprintf(text, sizeof(text), "%u of %u shards have responded; attempts: %u", known,
                       txn->coordinator.count, txn->attempts);
        const bool lies = MUTANT(UNKNOWN_TOLD_ABORTED);
        end_text(txn, lies ? STATUS_ABORTED_RETRY : STATUS_UNKNOWN_OUTCOME, false, text);
        return;
    }
    if (otherwise == STATUS_DEADLINE_EXCEEDED && txn->attempts > 0) {
        gateway__tell_conflict(txn);
        return;
    }
    end_text(txn, otherwise, false,
             txn->attempts > 0 ? "every attempt was aborted"
                               : "no known shard holds one of the keys");
}
