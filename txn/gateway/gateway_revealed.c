// SPDX-License-Identifier: Apache-2.0
// The timestamps that a result reveals. In a strict keyspace, the newest must be published before
// the caller gets the result.
#include "dataplane/base/mutant.h"
#include "txn/gateway/gateway_internal.h"

// An ID that was settled as aborted says nothing about the data.
static struct hlc_ts of_outcome(const struct command_outcome *outcome) {
    const bool skipped = outcome->status != STATUS_OK && MUTANT(REFUSAL_UNPUBLISHED);
    return outcome->status == STATUS_CANCELLED || skipped ? HLC_ZERO : outcome->timestamp;
}

static struct hlc_ts of_encoded_outcome(struct slice payload) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, payload);
    return command_outcome_decode(&r, &outcome) == STATUS_OK ? of_outcome(&outcome) : HLC_ZERO;
}

static struct hlc_ts of_commit(const struct router_result *result) {
    if (result->status == STATUS_ABORTED_RETRY) { return HLC_ZERO; }
    if (MUTANT(COMMIT_UNPUBLISHED) && result->status == STATUS_OK) { return HLC_ZERO; }
    if (MUTANT(PUBLISHES_FIRST_PREPARE)) { return result->certificate.timestamp; }
    return of_encoded_outcome(result->payload);
}

static struct hlc_ts of_settlement(struct slice payload) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, payload);
    const bool has_outcome =
        command_txn_answer_decode(&r, &answer) == STATUS_OK && answer.has_outcome;
    return has_outcome ? of_outcome(&answer.outcome) : HLC_ZERO;
}

// A key that is absent has the version of its deletion or expiry.
static struct hlc_ts of_rows(const struct router_result *result) {
    struct hlc_ts newest = HLC_ZERO;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    while (codec_remaining(&r) > 0) {
        struct command_row row;
        if (command_read_row_decode(&r, &row) != STATUS_OK) {
            return result->certificate.timestamp;
        }
        if (row.found || !MUTANT(ABSENCE_UNPUBLISHED)) { newest = hlc_larger(newest, row.version); }
    }
    return newest;
}

struct hlc_ts gateway__revealed(enum command_kind kind, const struct router_result *result) {
    if (result->certificate.method == COMMAND_METHOD_NONE) { return HLC_ZERO; }
    if (kind == COMMAND_COMMIT) { return of_commit(result); }
    if (result->status != STATUS_OK) { return HLC_ZERO; }
    if (kind == COMMAND_TXN_STATUS || kind == COMMAND_RESOLVE) {
        if (MUTANT(REPEAT_UNPUBLISHED)) { return HLC_ZERO; }
        return kind == COMMAND_RESOLVE ? of_settlement(result->payload)
                                       : of_encoded_outcome(result->payload);
    }
    if (MUTANT(READ_UNPUBLISHED)) { return HLC_ZERO; }
    // A range does not list the deletions that it has met.
    return kind == COMMAND_READ && result->gaps.size == 0 ? of_rows(result)
                                                          : result->certificate.timestamp;
}

struct hlc_ts gateway__conflict(enum command_kind kind, const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, result->payload);
    if (kind != COMMAND_COMMIT || result->status != STATUS_ABORTED_RETRY ||
        command_txn_answer_decode(&r, &answer) != STATUS_OK ||
        answer.reason != COMMAND_REASON_READ) {
        return HLC_ZERO;
    }
    return answer.timestamp.v != 0 ? answer.timestamp : result->certificate.timestamp;
}
