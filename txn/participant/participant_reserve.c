// SPDX-License-Identifier: Apache-2.0
// Merges and reads share their locks, so overlapping ones could keep a conflicting commit out
// forever. A waiting commit therefore reserves its keys at the leader: a home's join at once,
// because all replication waits for it, and any other commit once it is starving.
//
// Only younger prepares yield, so reservations cannot starve them in turn. They wait only if they
// hold no locks, so there is no cycle.
#include "dataplane/base/checksum.h"
#include "dataplane/base/tables.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_merge.h"
#include "txn/participant/participant_internal.h"

enum {
    LEASE_NS = 500000000,  // each wakeup of the commit renews it
    STARVING_NS = 1000000000,
    LOCK_ROUND_TRIPS = 4,  // how long a healthy transaction may hold its locks
};

// A shard has at most one. Other commits try again at their next wakeup.
struct participant_reservation {
    struct shard_id shard;
    struct txn_id txn;
    struct lock_table *locks;  // those that the commit will take
    uint64_t until_ns;
    bool excludes_merges;  // its own merges wait for other ones, so it shares no merge lock
    struct table_handle hh;
};

// The commit's own id names the line for its locks.
static struct txn_id line_of(struct txn_id txn) {
    txn.v[0] ^= UINT8_MAX;
    return txn;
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

static bool is_join(struct slice commit) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    struct command_merge merge;
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (shard_key_is_progress(mutation.key)) { continue; }
        return command_merge_of(&mutation, &merge) && merge.home_op == COMMAND_HOME_JOIN;
    }
    return false;
}

static struct participant_wait *wait_of(const struct participant_exec *self, struct txn_id txn) {
    const uint64_t hash = hash64(slice_make(txn.v, sizeof(txn.v)), self->shard.v);
    return &self->participant->waits[hash % PARTICIPANT_TIMED_WAITS];
}

// Times the wait across retries, since a remote request returns before it could starve. On a hash
// collision, the earlier waiter keeps the slot.
static uint64_t note_wait(const struct participant_exec *self, uint64_t lease_ns) {
    const uint64_t now_ns = participant__now(self->participant);
    struct participant_wait *wait = wait_of(self, self->waiter.txn);
    if (!txn_id_equal(wait->txn, self->waiter.txn)) {
        if (now_ns < wait->until_ns) { return 0; }
        *wait = (struct participant_wait){self->waiter.txn, .since_ns = now_ns};
    }
    wait->until_ns = now_ns + lease_ns;
    return now_ns - wait->since_ns;
}

static bool has_lock_older_than(const struct participant_exec *self, uint64_t age_ns) {
    const struct hlc_ts oldest = lock_table_min_prepared(participant__locks(self));
    return hlc_wall_us(oldest) + age_ns / 1000 < hlc_wall_us(self->participant->config.hlc->last);
}

// Returns how long a waiting commit may reserve its keys, or 0. Behind a stuck lock, a reservation
// would only block others too.
static uint64_t request_lease_ns(const struct participant_exec *self, struct slice commit) {
    if (is_join(commit)) { return LEASE_NS; }
    const uint64_t held_ns =
        LOCK_ROUND_TRIPS * participant__farthest_ns(self->participant, self->shard);
    const uint64_t lease_ns = LEASE_NS + held_ns;
    if (note_wait(self, lease_ns) < STARVING_NS + held_ns) { return 0; }
    return has_lock_older_than(self, lease_ns) ? 0 : lease_ns;
}

// A lock table takes only prepares, so this wraps the commit in one. Without memory it stays empty.
static struct lock_table *locks_of(const struct participant_exec *self, struct slice commit) {
    const struct slice anchor = SLICE_LITERAL("unused");
    const struct hlc_ts begin =
        self->kind == COMMAND_PREPARE ? self->begin : self->participant->config.hlc->last;
    const struct command_prepare prepare = {.txn = self->waiter.txn,
                                            .attempt = {.number = 1},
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

void participant__reserve(struct participant_exec *self, struct slice commit, bool depends) {
    struct participant *participant = self->participant;
    const uint64_t lease_ns = request_lease_ns(self, commit);
    if (lease_ns == 0) { return; }
    const uint64_t now_ns = participant__now(participant);
    participant__expire_reservations(participant, now_ns);
    struct participant_reservation *reservation = find(self);
    if (reservation == NULL) {
        reservation = mem_alloc(sizeof(*reservation));
        *reservation = (struct participant_reservation){self->shard, self->waiter.txn,
                                                        .locks = locks_of(self, commit)};
        HASH_ADD(hh, participant->reservations, shard, sizeof(self->shard), reservation);
    }
    if (txn_id_equal(reservation->txn, self->waiter.txn)) {
        reservation->until_ns = now_ns + lease_ns;
        reservation->excludes_merges |= depends;
    }
}

void participant__unreserve(struct participant_exec *self, struct txn_id txn) {
    struct participant_wait *wait = wait_of(self, txn);
    if (txn_id_equal(wait->txn, txn)) { *wait = (struct participant_wait){0}; }
    struct participant_reservation *reservation = find(self);
    if (reservation == NULL || !txn_id_equal(reservation->txn, txn)) { return; }
    drop(self->participant, reservation);
    waitroom_pass(self->participant->room, self->shard, line_of(txn));
}

static void note_holder(void *ctx, const struct lock_holder *holder, struct slice merge) {
    (void)merge;
    ((struct lock_conflict *)ctx)->holder = holder;
}

static bool conflicts(const struct participant_reservation *reserved,
                      const struct command_prepare_view *prepare, struct lock_conflict *out) {
    if (lock_table_conflicts(reserved->locks, prepare->txn, prepare->part, out)) { return true; }
    if (!reserved->excludes_merges || txn_id_equal(reserved->txn, prepare->txn)) { return false; }
    struct command_commit_reader reader = command_commit_mutations(prepare->part);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (mutation.kind != COMMAND_MERGE) { continue; }
        *out = (struct lock_conflict){.key = mutation.key};
        lock_table_each_merge(reserved->locks, mutation.key, note_holder, out);
        if (out->holder != NULL) { return true; }
    }
    return false;
}

enum participant_yield participant__yield_to_reservation(struct participant_exec *self,
                                                         const struct command_prepare_view *prepare,
                                                         struct participant_blocker *out) {
    const struct participant_reservation *reserved = find(self);
    struct lock_conflict conflict;
    if (reserved == NULL || reserved->until_ns <= participant__now(self->participant) ||
        lock_table_find(participant__locks(self), prepare->txn) != NULL ||
        !conflicts(reserved, prepare, &conflict) ||
        !txn_is_older(conflict.holder->begin, reserved->txn, prepare->begin, prepare->txn)) {
        return PARTICIPANT_PROCEEDS;
    }
    *out = (struct participant_blocker){reserved->txn, conflict.holder->begin, conflict.key};
    const bool waits =
        self->alone && participant__park_in_line(self, WAITROOM_PASSES_BY, line_of(reserved->txn),
                                                 reserved->until_ns);
    return waits ? PARTICIPANT_WAITS : PARTICIPANT_ABORTS;
}
