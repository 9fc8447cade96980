// SPDX-License-Identifier: Apache-2.0
// Classifies the result of a completed commit.
#include "txn/command/command_text.h"
#include "txn/gateway/gateway_cutoff.h"

static void take_conflict(struct gateway_attempt_result *self) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, self->result.payload);
    if (command_txn_answer_decode(&r, &answer) != STATUS_OK) { return; }
    self->key = answer.key;
    if (answer.reason == COMMAND_REASON_READ) { self->end = GATEWAY_ATTEMPT_STALE_READ; }
    if (answer.reason == COMMAND_REASON_CUTOFF) {
        self->end = GATEWAY_ATTEMPT_CUTOFF;
        self->cutoff = answer.timestamp;
    }
    if (answer.reason == COMMAND_REASON_ASSUMPTION) { self->end = GATEWAY_ATTEMPT_ASSUMPTION; }
}

static bool is_restored_for_another(const struct router_result *result, struct slice request) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->payload);
    return result->status == STATUS_OK && command_outcome_decode(&r, &outcome) == STATUS_OK &&
           outcome.origin.keyspace != 0 &&
           !command_origin_matches(&outcome.origin, request, outcome.request_hash);
}

struct gateway_attempt_result gateway_attempt_result(const struct router_call *call,
                                                     const struct router_result *result,
                                                     struct slice request, bool maybe_applied) {
    struct gateway_attempt_result self = {.result = *result,
                                          .maybe_applied = maybe_applied || call->maybe_applied};
    const bool is_conflict = result->status == STATUS_ABORTED_RETRY;
    if (is_conflict) { take_conflict(&self); }
    if (is_restored_for_another(result, request)) {
        self.result = (struct router_result){
            .status = STATUS_INVALID_ARGUMENT,
            .certificate = result->certificate,
            .detail = slice_from_string(command_outcome_text(STATUS_INVALID_ARGUMENT))};
    } else if (self.maybe_applied &&
               (is_conflict || result->certificate.method == COMMAND_METHOD_NONE)) {
        self.result =
            (struct router_result){.status = STATUS_UNKNOWN_OUTCOME, .detail = result->detail};
    }
    return self;
}
