// SPDX-License-Identifier: Apache-2.0
// The leader's check that the result of a merge depends on no undecided transaction.
//
// The log evaluates a merge against the committed value, and its answer is final. That is exact
// unless another transaction has prepared a merge of the key by then. A leader proposes only after
// it has applied all earlier terms, so it knows every such transaction: it holds a lock, or is one
// of this node's proposals in flight.
//
// Rejected: having the log answer "locked" instead. Replicas of different releases would then apply
// the same entry differently.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/crdt/crdt.h"
#include "txn/participant/participant_internal.h"

enum { REWRITE_SIZE_MAX = 8 << 20 };

// The merges of one key by other transactions. An id commits at most once, so its other attempts
// never take effect together with this one.
struct contenders {
    struct txn_id own;
    struct lock_escrow escrow;
    struct participant_blocker youngest;  // of the undecided; a zero id = there is none
    uint32_t count;
    uint64_t rewrite_size;  // the largest of any holder
    uint64_t set_count;     // the largest of any that may commit late, including this one
};

static void add_undecided(struct contenders *self, struct txn_id txn, struct hlc_ts begin,
                          const struct lock_escrow_share *share) {
    if (txn_id_equal(txn, self->own)) { return; }
    lock_escrow_add(&self->escrow, share, true);
    self->count++;
    struct participant_blocker *youngest = &self->youngest;
    if (txn_id_is_zero(youngest->txn) || txn_is_older(youngest->begin, youngest->txn, begin, txn)) {
        youngest->txn = txn;
        youngest->begin = begin;
    }
}

static void add_holder(void *ctx, const struct lock_holder *holder, struct slice encoded) {
    struct command_merge merge;
    const enum status st = command_merge_decode(encoded, &merge);
    ASSERT(st == STATUS_OK);
    const struct lock_escrow_share share = lock_escrow_share_of(&merge);
    struct contenders *self = ctx;
    add_undecided(self, holder->txn, holder->begin, &share);
    self->rewrite_size = max_u64(self->rewrite_size, holder->rewrite_size);
    self->set_count = max_u64(self->set_count, holder->set_count);
}

static void find_undecided(const struct participant_exec *self, struct slice key,
                           struct contenders *contenders) {
    const struct lock_table *locks = participant__locks(self);
    lock_table_each_merge(locks, key, add_holder, contenders);
    const struct participant_write *write =
        participant_inflight_first(&self->participant->inflight, PARTICIPANT_MERGE_OF_PREPARE, key);
    for (; write != NULL; write = participant_inflight_next(write)) {
        // A wait is for an id, so the age of the attempt that holds its locks counts.
        const struct lock_holder *holder = lock_table_find(locks, write->proposed->txn);
        add_undecided(contenders, write->proposed->txn,
                      holder != NULL ? holder->begin : write->proposed->begin, &write->share);
        contenders->set_count = max_u64(contenders->set_count, write->proposed->set_count);
    }
}

// A home has tighter limits, and apply counts all prepared merges against them.
static bool may_exceed_home(struct slice key, const struct command_merge *merge,
                            const struct mvcc_version *newest, const struct lock_escrow *escrow) {
    if (!shard_key_is_in_home(key)) { return false; }
    const struct crdt_write write = {shard_home_number(shard_keyspace_of(key)), HLC_MAX,
                                     COMMAND_MERGE, .merge = *merge};
    // An element counts at most twice as much in a home as in the escrow.
    const struct crdt_pending pending = {escrow->up, escrow->down, (uint64_t)(2 * escrow->up)};
    const struct command_row row = {.value = newest->value, .meta = newest->meta};
    struct crdt state;
    enum command_rejection why;
    const bool fits = crdt_from_row(&row, write.home, &state) == STATUS_OK &&
                      crdt_check(&state, &write, &pending, &why) == STATUS_OK;
    crdt_deinit(&state);
    return !fits;
}

// A merge that commits late rewrites all newer versions in one batch, which must stay small. Each
// concurrent writer may add another version, and as many may be pending on the transaction's other
// sets.
static bool overtakes_too_much(const struct contenders *contenders,
                               const struct command_merge *merge,
                               const struct mvcc_version *newest) {
    if (merge->type == COMMAND_MERGE_REGISTER) { return false; }
    uint64_t size =
        newest->value.size + newest->meta.size + newest->writers.size + LOCK_VERSION_OVERHEAD;
    if (!command_merge_is_counter(merge)) {
        size += min_u64((uint64_t)contenders->escrow.up, SHARD_VALUE_SIZE_MAX);
        size *= max_u64(contenders->set_count, 1);
    }
    return contenders->rewrite_size + contenders->count * size > REWRITE_SIZE_MAX;
}

static enum lock_escrow_verdict decide(const struct participant *self, struct slice key,
                                       const struct command_merge *merge,
                                       struct contenders *contenders) {
    struct lock_escrow *escrow = &contenders->escrow;
    if (participant_inflight_overwrites(&self->inflight, key)) { return LOCK_ESCROW_DEPENDS; }
    const struct participant_write *write =
        participant_inflight_first(&self->inflight, PARTICIPANT_MERGE_OF_COMMIT, key);
    for (; write != NULL; write = participant_inflight_next(write)) {
        lock_escrow_add(escrow, &write->share, false);
        contenders->count++;
    }
    struct mvcc_version newest;
    const enum status st = apply_try_read(self->config.apply, key, HLC_MAX, &newest);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return LOCK_ESCROW_DEPENDS; }
    if (may_exceed_home(key, merge, &newest, escrow) ||
        overtakes_too_much(contenders, merge, &newest)) {
        return LOCK_ESCROW_DEPENDS;
    }
    const enum lock_escrow_verdict if_absent =
        lock_escrow_decide(escrow, merge, SLICE_EMPTY, false);
    if (st == STATUS_NOT_FOUND) { return if_absent; }
    const bool expires = newest.expires.v != 0;
    // The log refuses a merge into a value of another type until that expires.
    if (newest.kind != apply_merge_kind(merge->type)) {
        return expires ? if_absent : LOCK_ESCROW_FAILS;
    }
    const enum lock_escrow_verdict if_live = lock_escrow_decide(escrow, merge, newest.value, true);
    // The entry's timestamp may fall on either side of the expiry.
    return expires && if_live != if_absent ? LOCK_ESCROW_DEPENDS : if_live;
}

enum participant_merges participant__check_merges(const struct participant_exec *self,
                                                  struct slice commit,
                                                  struct participant_blocker *out) {
    enum participant_merges result = PARTICIPANT_MERGES_UNSHARED;
    uint32_t set_count = 0;  // of a prepare, from its first set on
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        struct command_merge merge;
        if (mutation.kind != COMMAND_MERGE ||
            command_merge_decode(mutation.value, &merge) != STATUS_OK ||
            !command_merge_shares(&merge)) {
            continue;
        }
        if (set_count == 0 && self->kind == COMMAND_PREPARE && lock_changes_set(&mutation)) {
            set_count = lock_set_count(commit);
        }
        struct contenders contenders = {
            .own = reader.txn, .youngest.key = mutation.key, .set_count = set_count};
        lock_escrow_init(&contenders.escrow);
        find_undecided(self, mutation.key, &contenders);
        if (txn_id_is_zero(contenders.youngest.txn)) { continue; }
        const enum lock_escrow_verdict verdict =
            decide(self->participant, mutation.key, &merge, &contenders);
        // The log stops at the first mutation that fails, too.
        if (verdict == LOCK_ESCROW_FAILS) { return PARTICIPANT_MERGES_NO_EFFECT; }
        if (verdict == LOCK_ESCROW_DEPENDS) {
            *out = contenders.youngest;
            return PARTICIPANT_MERGES_DEPEND;
        }
        result = PARTICIPANT_MERGES_SAFE;
    }
    return result;
}
