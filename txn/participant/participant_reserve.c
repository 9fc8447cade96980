// SPDX-License-Identifier: Apache-2.0
// A join that waits for a lock reserves its keys at the leader. Merges and reads share their locks,
// so overlapping ones would otherwise keep it out forever, and with it all replication into the
// home.
//
// Only younger prepares yield, so joins cannot starve them in turn. They wait only if they hold no
// locks, so there is no cycle.
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_merge.h"
#include "txn/participant/participant_internal.h"

enum { LEASE_NS = 500000000 };  // each wakeup of the join renews it

// A shard has at most one, since a home runs one join at a time.
struct participant_reservation {
    struct shard_id shard;
    struct txn_id txn;
    struct lock_table *locks;  // those that the join will take
    uint64_t until_ns;
    UT_hash_handle hh;
};

// The join's own id names the line for its locks.
static struct txn_id line_of(struct txn_id join) {
    join.v[0] ^= UINT8_MAX;
    return join;
}

static void drop(struct participant *self, struct participant_reservation *reservation) {
    HASH_DEL(self->reservations, reservation);
    lock_table_destroy(reservation->locks);
    mem_free(reservation);
}

void participant__expire_reservations(struct participant *self, uint64_t now_ns) {
    for (struct participant_reservation *next, *it = self->reservations; it != NULL; it = next) {
        next = it->hh.next;
        if (it->until_ns <= now_ns) { drop(self, it); }
    }
}

static struct participant_reservation *find(const struct participant_exec *self) {
    struct participant_reservation *found;
    HASH_FIND(hh, self->participant->reservations, &self->shard, sizeof(self->shard), found);
    return found;
}

static bool first_joined_key(struct slice commit, struct slice *out) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    struct command_merge merge;
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (shard_key_is_progress(mutation.key)) { continue; }
        *out = mutation.key;
        return command_merge_of(&mutation, &merge) && merge.home_op == COMMAND_HOME_JOIN;
    }
    return false;
}

// A lock table takes only prepares, so this wraps the join in one. Without memory it stays empty.
static struct lock_table *locks_of(const struct participant_exec *self, struct slice commit,
                                   struct slice anchor) {
    const struct hlc_ts begin =
        self->kind == COMMAND_PREPARE ? self->begin : self->participant->config.hlc->last;
    const struct command_prepare prepare = {.txn = self->waiter.txn,
                                            .attempt = {.number = begin.v},
                                            .begin = begin,
                                            .participant_count = 1,
                                            .participants = &anchor,
                                            .part = commit};
    struct lock_table *locks = lock_table_create();
    struct buf encoded = participant__buf_take(self->participant);
    struct codec_writer w = codec_rewrite(&encoded);
    command_prepare_encode(&w, &prepare);
    if (w.status == STATUS_OK) {
        lock_table_add(locks, &(struct lock_holder){prepare.txn, prepare.attempt, begin, HLC_MAX,
                                                    .prepare = buf_slice(&encoded)});
    }
    participant_recycle(self->participant, &encoded);
    return locks;
}

void participant__reserve(struct participant_exec *self, struct slice commit) {
    struct participant *participant = self->participant;
    struct slice key;
    if (!first_joined_key(commit, &key) || MUTANT(HOME_JOIN_OVERTAKEN)) { return; }
    const uint64_t now_ns = participant__now(participant);
    participant__expire_reservations(participant, now_ns);
    struct participant_reservation *reservation = find(self);
    if (reservation == NULL) {
        reservation = mem_alloc(sizeof(*reservation));
        *reservation = (struct participant_reservation){self->shard, self->waiter.txn,
                                                        .locks = locks_of(self, commit, key)};
        HASH_ADD(hh, participant->reservations, shard, sizeof(self->shard), reservation);
    }
    if (txn_id_equal(reservation->txn, self->waiter.txn)) {
        reservation->until_ns = now_ns + LEASE_NS;
    }
}

void participant__unreserve(struct participant_exec *self, struct txn_id txn) {
    struct participant_reservation *reservation = find(self);
    if (reservation == NULL || !txn_id_equal(reservation->txn, txn)) { return; }
    drop(self->participant, reservation);
    waitroom_pass(self->participant->room, self->shard, line_of(txn));
}

enum participant_yield participant__yield_to_join(struct participant_exec *self,
                                                  const struct command_prepare_view *prepare,
                                                  struct participant_blocker *out) {
    const struct participant_reservation *join = find(self);
    struct lock_conflict conflict;
    if (join == NULL || join->until_ns <= participant__now(self->participant) ||
        lock_table_find(participant__locks(self), prepare->txn) != NULL ||
        !lock_table_conflicts(join->locks, prepare->txn, prepare->part, &conflict) ||
        !txn_is_older(conflict.holder->begin, join->txn, prepare->begin, prepare->txn)) {
        return PARTICIPANT_PROCEEDS;
    }
    *out = (struct participant_blocker){join->txn, conflict.holder->begin, conflict.key};
    const bool waits = self->alone && participant__park_in_line(self, WAITROOM_PASSES_BY,
                                                                line_of(join->txn), join->until_ns);
    return waits ? PARTICIPANT_WAITS : PARTICIPANT_ABORTS;
}
