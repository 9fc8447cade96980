// SPDX-License-Identifier: Apache-2.0
// When a client's lock is released, all waiters race to put its key, and those nearest to the
// leader would always win. So the gateways that have lost a race take turns, in the order of their
// node ids. Attempts through other gateways wait until the next one's attempt is decided, or has
// had time to arrive.
//
// Waiters cannot be queued themselves, because clients use a new owner and id for each attempt.
// Those that share a gateway are proposed in random order.
#include "dataplane/base/lock_value.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/participant/participant_internal.h"

#include <string.h>

enum {
    REACTION_NS = 5000000,  // of a gateway, apart from the network
    SHUFFLE_NS = 100000,
    // A waiter that has just lost is back within this time, plus this many windows.
    RETRY_NS = 2000000000,
    RETRY_WINDOWS = 4,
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

static struct txn_id line_of(const struct participant_exec *self) {
    struct txn_id name = {{0}};
    memcpy(name.v, &self->lock_hash, sizeof(self->lock_hash));
    return name;
}

static struct participant_handoff *slot_of(const struct participant_exec *self) {
    return &self->participant->handoffs[self->lock_hash % PARTICIPANT_HANDOFFS];
}

static struct node_id gateway_of(const struct participant_exec *self) {
    return self->lasting ? self->participant->config.self
                         : ((const struct participant_served *)self)->from;
}

// A gateway needs a round trip to hear of a release and send its commit.
static uint64_t window_ns(const struct participant *self, struct node_id gateway) {
    const uint64_t trip_ns = self->config.round_trip_ns(self->config.ctx, gateway);
    return REACTION_NS + trip_ns + trip_ns / 2;
}

bool participant__awaits_turn(struct participant_exec *self,
                              const struct command_commit_reader *commit) {
    if (self->lock_hash != 0) { return false; }  // it has waited already
    self->lock_hash = lock_hash_of(*commit);
    struct participant_handoff *handoff = slot_of(self);
    if (handoff->lock_hash != self->lock_hash || handoff->next.v == 0) { return false; }
    const uint64_t now_ns = participant__now(self->participant);
    uint64_t turn_ns = now_ns;
    if (!node_id_equal(gateway_of(self), handoff->next)) {
        if (handoff->reserved_until_ns == 0) {
            handoff->reserved_until_ns = now_ns + window_ns(self->participant, handoff->next);
        }
        turn_ns = max_u64(now_ns, handoff->reserved_until_ns);
        MARK("participant.lock_reserved");
    }
    turn_ns += 1 + env_random(self->participant->config.env) % SHUFFLE_NS;
    const uint64_t halfway_ns = self->arrived_ns + (self->deadline_ns - self->arrived_ns) / 2;
    return turn_ns <= halfway_ns &&
           participant__park_in_line(self, WAITROOM_PASSES_BY, line_of(self), turn_ns);
}

static void note_loser(struct participant_handoff *self, struct node_id gateway) {
    // The subtraction wraps around, which puts the previous gateway last.
    const uint32_t first = self->previous.v + 1;
    if (self->next.v == 0 || (self->forfeit_ns == 0 && gateway.v - first < self->next.v - first)) {
        self->next = gateway;
    }
}

// A gateway keeps a turn that it has missed, for as long as its waiter may need to try again.
static void note_winner(struct participant_handoff *self, const struct participant_exec *winner) {
    const uint64_t now_ns = participant__now(winner->participant);
    if (self->next.v == 0) { return; }
    if (self->forfeit_ns == 0) {
        self->forfeit_ns =
            now_ns + RETRY_NS + RETRY_WINDOWS * window_ns(winner->participant, self->next);
    }
    if (node_id_equal(gateway_of(winner), self->next) || now_ns >= self->forfeit_ns) {
        *self = (struct participant_handoff){self->lock_hash, .previous = self->next};
    }
}

void participant__note_acquisition(const struct participant_exec *self, enum status applied) {
    if (self->lock_hash == 0) { return; }
    struct participant_handoff *handoff = slot_of(self);
    if (applied == STATUS_CONDITION_FAILED && handoff->lock_hash != self->lock_hash) {
        *handoff = (struct participant_handoff){.lock_hash = self->lock_hash};
    }
    if (handoff->lock_hash != self->lock_hash) { return; }
    if (applied == STATUS_CONDITION_FAILED) { note_loser(handoff, gateway_of(self)); }
    if (applied == STATUS_OK) { note_winner(handoff, self); }
    handoff->reserved_until_ns = 0;
    waitroom_pass(self->participant->room, self->shard, line_of(self));
}
