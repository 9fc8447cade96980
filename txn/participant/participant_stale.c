// SPDX-License-Identifier: Apache-2.0
// A commit or prepare with a stale read can only abort. On a contended key, a prepare would first
// wait, holding locks on other shards, and then latch the key for a round. A commit that has waited
// would hold up the next claimant's read for a round. So the leader looks for those cases, as far
// as its cache allows. The log finds all others.
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/participant/participant_internal.h"

enum { LOOKUPS_MAX = 100 };

static bool is_contended(const struct participant_exec *self, struct slice key) {
    struct participant *participant = self->participant;
    const struct lock_table *locks = participant__locks(self);
    struct lock_conflict conflict;
    return (locks != NULL && lock_table_blocks_read(locks, key, HLC_MAX, &conflict)) ||
           (participant->claims.count > 0 &&
            participant_claims_find(&participant->claims, key, participant__now(participant)) !=
                NULL);
}

// Returns the timestamp of the key's last write, or zero if that is not cached.
static struct hlc_ts last_write(struct participant *self, struct slice key) {
    struct mvcc_version version = {0};
    const enum status st =
        mvcc_read_newest(participant__loop_reader(self), key, HLC_ZERO, &version);
    return st == STATUS_OK || st == STATUS_NOT_FOUND ? version.ts : HLC_ZERO;
}

// The newer version may be this transaction's own, and only the log can tell a retry its outcome.
static bool may_be_retry(const struct participant_exec *self, struct txn_id txn) {
    struct apply *apply = self->participant->config.apply;
    const enum command_txn_state state = apply_txn_state(apply, self->shard, txn);
    struct command_outcome outcome;
    return (state == COMMAND_TXN_PREPARED || state == COMMAND_TXN_COMMITTED ||
            apply_outcome(apply, self->shard, txn, &outcome) != STATUS_NOT_FOUND ||
            apply_lookups_missed(apply)) &&
           !MUTANT(RETRY_TAKEN_AS_STALE);
}

bool participant__is_stale(const struct participant_exec *self, struct txn_id txn,
                           struct slice commit, struct command_txn_answer *out) {
    struct command_commit_reader reader;
    if (!command_commit_has_reads(commit) || command_commit_open(&reader, commit) != STATUS_OK) {
        return false;
    }
    // A commit is woken when its keys have just become free.
    const bool checks_all = self->kind == COMMAND_COMMIT;
    struct command_span read;
    uint32_t lookups_left = LOOKUPS_MAX;
    while (lookups_left > 0 && reader.reads_left > 0 &&
           command_commit_next_read(&reader, &read) == STATUS_OK) {
        if (read.end.size > 0 || !(checks_all || is_contended(self, read.start))) { continue; }
        lookups_left--;
        const struct hlc_ts written = last_write(self->participant, read.start);
        if (!hlc_before(reader.snapshot, written)) { continue; }
        if (self->kind == COMMAND_PREPARE) { MARK("participant.stale_prepare"); }
        *out = (struct command_txn_answer){.state = COMMAND_TXN_ABORTED,
                                           .reason = COMMAND_REASON_READ,
                                           .key = read.start,
                                           .timestamp = written};
        return !may_be_retry(self, txn);
    }
    return false;
}
