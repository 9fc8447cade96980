// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/real_time.h"

#include "dataplane/base/tables.h"

// Any copy of a commit may be the one that applies, so the lowest bound of its ID counts.
struct real_time_commit {
    struct txn_id txn;
    struct hlc_ts bound;
    struct table_handle hh;
};

void real_time_deinit(struct real_time *self) {
    struct real_time_commit *commit = self->commits;
    HASH_CLEAR(hh, self->commits);
    for (struct real_time_commit *next; commit != NULL; commit = next) {
        next = commit->hh.next;
        mem_free(commit);
    }
}

void real_time_saw(struct real_time *self, struct hlc_ts commit) {
    self->seen = hlc_larger(self->seen, commit);
}

struct hlc_ts real_time_begin(struct real_time *self, const struct router_call *call) {
    // A call with a floor belongs to a transaction that began earlier.
    const struct hlc_ts bound =
        call->floor.v != 0 ? hlc_smaller(self->seen, call->floor) : self->seen;
    struct command_commit_reader reader;
    if (call->kind != COMMAND_COMMIT || command_commit_open(&reader, call->payload) != STATUS_OK) {
        return bound;
    }
    struct real_time_commit *commit;
    HASH_FIND(hh, self->commits, &reader.txn, sizeof(reader.txn), commit);
    if (commit == NULL) {
        commit = mem_alloc(sizeof(*commit));
        *commit = (struct real_time_commit){.txn = reader.txn, .bound = bound};
        HASH_ADD(hh, self->commits, txn, sizeof(commit->txn), commit);
    }
    commit->bound = hlc_smaller(commit->bound, bound);
    return commit->bound;
}

// Returns when a transaction committed or failed its condition; zero if the answer does not say.
static struct hlc_ts decided_at(enum command_kind kind, struct slice payload) {
    struct codec_reader r;
    struct command_txn_answer answer = {.has_outcome = true};
    codec_reader_init(&r, payload);
    const enum status st = kind == COMMAND_RESOLVE ? command_txn_answer_decode(&r, &answer)
                                                   : command_outcome_decode(&r, &answer.outcome);
    const enum status outcome = answer.outcome.status;
    const bool is_decided = st == STATUS_OK && answer.has_outcome &&
                            (outcome == STATUS_OK || outcome == STATUS_CONDITION_FAILED);
    return is_decided ? answer.outcome.timestamp : HLC_ZERO;
}

static void saw_rows(struct real_time *self, enum command_kind kind,
                     const struct router_result *result) {
    if (kind != COMMAND_READ) {
        real_time_saw(self, result->certificate.timestamp);
        return;
    }
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    for (struct command_row row;
         result->gaps.size == 0 && command_read_row_decode(&r, &row) == STATUS_OK;) {
        real_time_saw(self, row.version);
    }
}

const char *real_time_end(struct real_time *self, const struct router_call *call,
                          struct hlc_ts bound, const struct router_result *result) {
    const enum command_kind kind = call->kind;
    if (result->certificate.method == COMMAND_METHOD_NONE ||
        (result->status != STATUS_OK && result->status != STATUS_CONDITION_FAILED)) {
        return NULL;
    }
    if (kind == COMMAND_COMMIT || kind == COMMAND_TXN_STATUS || kind == COMMAND_RESOLVE) {
        const struct hlc_ts at = decided_at(kind, result->payload);
        real_time_saw(self, at);
        return kind == COMMAND_COMMIT && !hlc_before(bound, at)
                   ? "a commit is not above a timestamp that was seen before it began"
                   : NULL;
    }
    struct command_snapshot snapshot;
    if (!command_has_snapshot(kind) || kind == COMMAND_EXPORT ||
        command_snapshot_peek(call->payload, &snapshot) != STATUS_OK) {
        return NULL;
    }
    const bool is_current =
        command_consistency_is_strong(snapshot.consistency) && snapshot.at.v == 0;
    if (is_current || call->publishes) { saw_rows(self, kind, result); }
    return is_current && hlc_before(result->certificate.timestamp, bound)
               ? "a strong read is below a timestamp that was seen before it began"
               : NULL;
}
