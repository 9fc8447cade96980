// SPDX-License-Identifier: Apache-2.0
// Claims at the leader (participant_claims.h): who takes one waits for who has it; whoever writes
// one waits too, for a while. Nothing here is replicated, and nothing is refused for good: a leader
// that changes forgets them, and a conflict shows at the commit as ever.
//
// Who holds nothing waits for anybody. Who holds a key waits for younger ones only, and is told
// ABORTED_RETRY otherwise (wait-die), also when an older one gets the key meanwhile: there is no
// circle of holders that wait.
//
// Those that wait for a key stand in line, the oldest first, and one of them is woken when it is
// given back. Rejected: to wake all, or to look again every few milliseconds.
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_claim.h"
#include "txn/command/command_merge.h"
#include "txn/participant/participant_internal.h"

#include <string.h>

#define AGAIN_NS        UINT64_C(500000000)   // who waits looks again after this
#define COMMIT_WAIT_NS  UINT64_C(3000000000)  // commits wait no longer for one claim
#define RESERVE_NS      UINT64_C(1000000000)  // nor beyond this before their deadline
#define PREPARE_WAIT_NS UINT64_C(100000000)   // a prepare: others may wait for its other parts
#define STARVING_NS     UINT64_C(1000000000)  // the age from which a claimant is starving
#define STARVED_NS_MAX  UINT64_C(30000000000)

// --- Taking and giving back ---

// What those in line for a key call it.
static struct txn_id name_of(struct slice key) {
    const uint64_t parts[2] = {hash64(key, 1), hash64(key, 2)};
    struct txn_id name;
    memcpy(name.v, parts, sizeof(name.v));
    return name;
}

// When the claim runs out nobody tells, nor when whoever was woken can take no key any more.
static uint64_t again_ns(const struct participant_exec *self,
                         const struct participant_claim *claim) {
    const uint64_t soon = participant__now(self->participant) + AGAIN_NS;
    return claim->until_ns < soon ? claim->until_ns : soon;
}

// As a shard tells what is in the way of a commit.
static void answer_held(struct participant_exec *self, const struct participant_claim *other,
                        struct slice key, struct command_response *out) {
    MARK("participant.claim_dies");
    const struct command_txn_answer answer = {.state = COMMAND_TXN_ABORTED,
                                              .reason = COMMAND_REASON_LOCKED,
                                              .holder = other->txn,
                                              .key = key};
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_txn_answer_encode(&w, &answer);
    participant__refuse(out, STATUS_ABORTED_RETRY, "an older transaction has locked the key");
    if (w.status == STATUS_OK) { out->payload = buf_slice(&self->rows); }
}

static bool take(struct participant_exec *self, const struct command_claim *claim,
                 struct command_response *out) {
    struct participant *participant = self->participant;
    const struct participant_claim *other =
        participant_claims_take(&participant->claims, claim, participant__now(participant));
    if (other == NULL || claim->kind == COMMAND_CLAIM_RENEW) { return true; }
    if (claim->holds_others && !txn_is_older(claim->begin, claim->txn, other->begin, other->txn)) {
        answer_held(self, other, claim->key, out);
        return true;
    }
    story_holder(self->story, other->txn);
    self->waiter.txn = claim->txn;
    self->begin = claim->begin;
    const enum waitroom_line line = claim->holds_others ? WAITROOM_TAKES_OR_DIES : WAITROOM_TAKES;
    if (participant__park_in_line(self, line, name_of(claim->key), again_ns(self, other))) {
        MARK("participant.claim_waits");
        return false;
    }
    participant__answer_later(self, line, out);
    return true;
}

static void release(const struct participant_exec *self, struct slice key, struct txn_id txn) {
    participant_claims_release(&self->participant->claims, key, txn);
    waitroom_pass(self->participant->room, self->shard, name_of(key));
}

bool participant__exec_claim(struct participant_exec *self, struct replica *replica,
                             struct command_response *out) {
    struct command_claim claim;
    if (command_claim_decode(self->payload, &claim) != STATUS_OK ||
        !shard_descriptor_contains(replica_descriptor(replica), claim.key)) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "invalid request to lock a key");
        return true;
    }
    if (claim.kind != COMMAND_CLAIM_RELEASE) { return take(self, &claim, out); }
    release(self, claim.key, claim.txn);
    return true;
}

// --- Writers ---

// How old the transaction was when it claimed the key, or 0 if it was not starving. That age spans
// its failed attempts, so it is enough time for one more.
static uint64_t starved_ns(const struct participant_exec *self,
                           const struct participant_claim *claim) {
    struct participant *participant = self->participant;
    const uint64_t held_us = (participant__now(participant) - claim->since_ns) / 1000;
    const uint64_t claimed_us = participant__wall(participant) - held_us;
    const uint64_t age_ns = (claimed_us - min_u64(claimed_us, hlc_wall_us(claim->begin))) * 1000;
    return age_ns < STARVING_NS ? 0 : min_u64(age_ns, STARVED_NS_MAX);
}

// Finds the next written key that another transaction holds. Ranges pass: they are rare, and this
// is a hint.
static const struct participant_claim *next_claim(struct participant_exec *self, struct txn_id txn,
                                                  struct command_commit_reader *reader) {
    struct participant *participant = self->participant;
    for (struct command_mutation mutation; command_commit_each(reader, &mutation);) {
        if (mutation.kind == COMMAND_DELETE_RANGE || command_is_of_effect(mutation.kind)) {
            continue;
        }
        const struct participant_claim *claim = participant_claims_find(
            &participant->claims, mutation.key, participant__now(participant));
        if (claim != NULL && !txn_id_equal(claim->txn, txn)) { return claim; }
    }
    return NULL;
}

// A claim may delay a join or loan only briefly: all replication waits behind it, and the claimant
// itself may be waiting for the stock rights that it brings.
static bool is_replication(struct slice commit) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    struct command_mutation first;
    struct command_merge merge;
    if (!command_commit_each(&reader, &first)) { return false; }
    return shard_key_is_progress(first.key) ||
           (command_merge_of(&first, &merge) &&
            (merge.home_op == COMMAND_HOME_JOIN || merge.home_op == COMMAND_HOME_LOAN));
}

// The holder needs two round trips to learn that it has the key, read it and send its commit.
static uint64_t prepare_wait_ns(const struct participant_exec *self) {
    return PREPARE_WAIT_NS + 2 * participant__farthest_ns(self->participant, self->shard);
}

// A hint never costs a request its deadline.
static uint64_t before_deadline(const struct participant_exec *self, uint64_t until_ns) {
    return min_u64(until_ns, self->deadline_ns > RESERVE_NS ? self->deadline_ns - RESERVE_NS : 0);
}

// Counts from the claim, since the request may have come again and again.
static uint64_t protected_until(const struct participant_exec *self,
                                const struct participant_claim *claim) {
    return before_deadline(self,
                           claim->since_ns + max_u64(COMMIT_WAIT_NS, starved_ns(self, claim)));
}

static bool park(struct participant_exec *self, const struct participant_claim *claim,
                 uint64_t until_ns) {
    story_holder(self->story, claim->txn);
    const struct txn_id name = name_of(slice_make(claim->key, claim->key_size));
    const bool may_go_stale = self->kind == COMMAND_PREPARE &&
                              command_commit_has_reads(command_prepare_of(self->payload).part);
    return participant__park_in_line(self,
                                     may_go_stale ? WAITROOM_PASSES_OR_DIES : WAITROOM_PASSES_BY,
                                     name, min_u64(again_ns(self, claim), until_ns));
}

static bool outranks(const struct participant_exec *self, const struct participant_claim *claim,
                     const struct command_prepare_view *prepare) {
    return starved_ns(self, claim) > 0 &&
           txn_is_older(claim->begin, claim->txn, prepare->begin, prepare->txn) &&
           participant__now(self->participant) < protected_until(self, claim);
}

enum participant_yield participant__yield_to_starving(struct participant_exec *self,
                                                      const struct command_prepare_view *prepare,
                                                      struct participant_blocker *out) {
    if (self->participant->claims.count == 0 || is_replication(prepare->part)) {
        return PARTICIPANT_PROCEEDS;
    }
    struct command_commit_reader reader = command_commit_mutations(prepare->part);
    const struct participant_claim *claim = NULL;
    do {
        claim = next_claim(self, prepare->txn, &reader);
    } while (claim != NULL && !outranks(self, claim, prepare));
    if (claim == NULL) { return PARTICIPANT_PROCEEDS; }
    if (self->alone && park(self, claim, protected_until(self, claim))) {
        return PARTICIPANT_WAITS;
    }
    *out = (struct participant_blocker){claim->txn, claim->begin,
                                        slice_make(claim->key, claim->key_size)};
    return PARTICIPANT_ABORTS;
}

// An older claimant may be waiting for this commit's own claims. Those are on the keys that it has
// read, so a single-shard commit has all of them here.
static void give_way(const struct participant_exec *self, struct slice commit,
                     const struct participant_claim *other) {
    struct participant *participant = self->participant;
    struct command_commit_reader reader;
    struct command_span read;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return; }
    const struct participant_blocker blocker = {other->txn, .begin = other->begin};
    while (reader.reads_left > 0 && command_commit_next_read(&reader, &read) == STATUS_OK) {
        const struct participant_claim *own = participant_claims_find(
            &participant->claims, read.start, participant__now(participant));
        if (own != NULL && txn_id_equal(own->txn, reader.txn) &&
            txn_is_older(blocker.begin, blocker.txn, own->begin, own->txn)) {
            release(self, read.start, reader.txn);
        }
    }
}

bool participant__waits_for_claim(struct participant_exec *self, struct txn_id txn,
                                  struct slice commit, struct command_response *out,
                                  bool *out_ended) {
    if (self->participant->claims.count == 0) { return false; }
    struct command_commit_reader reader = command_commit_mutations(commit);
    const struct participant_claim *claim = next_claim(self, txn, &reader);
    *out_ended = false;
    if (claim == NULL) { return false; }
    const uint64_t until = self->kind == COMMAND_PREPARE || is_replication(commit)
                               ? before_deadline(self, self->arrived_ns + prepare_wait_ns(self))
                               : protected_until(self, claim);
    if (participant__now(self->participant) >= until) {
        MARK("participant.write_passes_claim");
        return false;
    }
    if (park(self, claim, until)) {
        MARK("participant.write_waits_for_claim");
        if (self->kind == COMMAND_COMMIT) { give_way(self, commit, claim); }
        return true;
    }
    if (self->kind == COMMAND_PREPARE) { return false; }
    participant__answer_later(self, WAITROOM_PASSES_BY, out);
    *out_ended = true;
    return true;
}

// --- To be listed ---

struct listing {
    const struct participant *participant;
    uint64_t now_ns;
    bool (*visit)(void *ctx, const struct participant_claim_view *held);
    void *ctx;
};

static bool list_claim(void *ctx, const struct participant_claim *claim) {
    const struct listing *self = ctx;
    const struct slice key = slice_make(claim->key, claim->key_size);
    const struct shard_descriptor *shard = shard_map_find(self->participant->config.map, key);
    const struct replica *replica =
        shard == NULL ? NULL : replica_table_find(self->participant->config.table, shard->id);
    if (replica == NULL || !replica_is_leader(replica)) { return true; }
    const struct participant_claim_view held = {.txn = claim->txn,
                                                .begin = claim->begin,
                                                .shard = shard->id,
                                                .key = key,
                                                .held_ns = self->now_ns - claim->since_ns,
                                                .remaining_ns = claim->until_ns - self->now_ns};
    return self->visit(self->ctx, &held);
}

void participant_each_claim(const struct participant *self,
                            bool (*visit)(void *ctx, const struct participant_claim_view *held),
                            void *ctx) {
    struct listing listing = {self, participant__now(self), visit, ctx};
    participant_claims_each(&self->claims, listing.now_ns, list_claim, &listing);
}
