// SPDX-License-Identifier: Apache-2.0
// When a client's lock is released, all waiters race to put its key, and those nearest to the
// leader would always win. So once an attempt has failed, the leader collects the next attempts for
// as long as that loser needs to react, and proposes them in random order.
//
// A queue would need to recognize a waiter, but clients use a new owner and id for each attempt.
#include "dataplane/base/lock_value.h"
#include "dataplane/base/minmax.h"
#include "txn/participant/participant_internal.h"

enum {
    RETRY_NS = 2000000000,  // a loser is back within this, plus RETRY_WINDOWS windows
    RETRY_WINDOWS = 4,
    REACTION_NS = 5000000,  // of a gateway, apart from the network
    SHUFFLE_NS = 100000,    // the attempts wake at random times within this
};

// Returns a hash of the key if the commit only acquires a lock, and otherwise 0.
static uint64_t lock_hash_of(struct command_commit_reader commit) {
    struct command_condition condition;
    struct command_mutation put;
    const bool acquires = commit.read_count == 0 && commit.condition_count == 1 &&
                          commit.mutation_count == 1 &&
                          command_commit_next_condition(&commit, &condition) == STATUS_OK &&
                          condition.kind == COMMAND_ABSENT && command_commit_each(&commit, &put) &&
                          put.kind == COMMAND_PUT && lock_value_is_marked(put.value);
    return acquires ? participant__place(put.key) : 0;
}

static struct participant_lottery *slot_of(const struct participant_exec *self) {
    return &self->participant->lotteries[self->lock_hash % PARTICIPANT_LOTTERIES];
}

bool participant__enters_lottery(struct participant_exec *self,
                                 const struct command_commit_reader *commit) {
    if (self->lock_hash != 0) { return false; }  // it has had its turn
    self->lock_hash = lock_hash_of(*commit);
    struct participant_lottery *lottery = slot_of(self);
    if (self->lock_hash == 0 || lottery->lock_hash != self->lock_hash) { return false; }
    const uint64_t now_ns = participant__now(self->participant);
    if (lottery->draw_ns <= now_ns) { lottery->draw_ns = now_ns + lottery->window_ns; }
    const uint64_t ticket_ns = env_random(self->participant->config.env) % SHUFFLE_NS;
    const uint64_t halfway_ns = self->arrived_ns + (self->deadline_ns - self->arrived_ns) / 2;
    const bool waits =
        participant__park_for(self, lottery->draw_ns + ticket_ns - now_ns, halfway_ns);
    if (waits) { story_blame(self->story, COMMAND_WAIT_LOCK); }
    return waits;
}

// The loser's gateway needs a round trip to hear of a release and send its commit.
static uint64_t window_ns_for(const struct participant_exec *loser) {
    const struct participant *participant = loser->participant;
    if (loser->lasting) { return REACTION_NS; }
    const struct node_id gateway = ((const struct participant_served *)loser)->from;
    const uint64_t trip_ns = participant->config.round_trip_ns(participant->config.ctx, gateway);
    return min_u64(REACTION_NS + trip_ns + trip_ns / 2,
                   participant__remote_wait_ns(participant, loser->shard) - REACTION_NS);
}

void participant__note_lottery_result(const struct participant_exec *self, enum status applied) {
    if (self->lock_hash == 0) { return; }
    struct participant_lottery *lottery = slot_of(self);
    const uint64_t now_ns = participant__now(self->participant);
    const bool is_known = lottery->lock_hash == self->lock_hash;
    // Only a new owner ends the contention, since waiters may be silent while the lock is held.
    if (applied == STATUS_OK && is_known && now_ns >= lottery->until_ns) { lottery->lock_hash = 0; }
    if (applied != STATUS_CONDITION_FAILED) { return; }
    if (!is_known) { *lottery = (struct participant_lottery){.lock_hash = self->lock_hash}; }
    const uint64_t window_ns = window_ns_for(self);
    if (window_ns >= lottery->window_ns) {
        lottery->window_ns = window_ns;
        lottery->until_ns = now_ns + RETRY_NS + RETRY_WINDOWS * window_ns;
    }
}
