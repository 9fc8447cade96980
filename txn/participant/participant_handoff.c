// SPDX-License-Identifier: Apache-2.0
// When a client's lock becomes free, the first waiter of each gateway races to put its key, and the
// one nearest to the leader would always win. So the gateways that have lost a race take turns,
// in the order of their node ids. The leader follows the commits of such a lock, and holds back
// attempts like this:
//
//   held | being released | free, until the next gateway is late | being taken | just taken | held
//        |<-- all wait -->|<------------ others wait ----------->|<- all wait->|<- others ->|
//
// If each owner releases quickly, the other gateways' attempts therefore stay here until their
// turn, and a hand-over costs no failed commit and no message.
//
// Each gateway orders its own waiters (api/stream/lock_line.h).
#include "dataplane/base/assert.h"
#include "dataplane/base/lock_value.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/participant/participant_internal.h"

#include <string.h>

enum {
    REACTION_NS = 2000000,  // of a gateway, apart from the network
    MARGIN_NS = 3000000,
    LINGER_NS = 5000000,  // how long attempts wait for a new owner's release before they fail
    // A waiter that has just lost is back within this time, plus this many round trips.
    RETRY_NS = 2000000000,
    RETRY_TRIPS = 10,
};

struct participant_lock_use participant_lock_use_of(struct command_commit_reader commit) {
    struct command_condition test;
    struct command_mutation write;
    struct participant_lock_use use = {.kind = PARTICIPANT_NO_LOCK};
    if (commit.read_count != 0 || commit.condition_count != 1 || commit.mutation_count != 1 ||
        command_commit_next_condition(&commit, &test) != STATUS_OK ||
        !command_commit_each(&commit, &write) || !slice_equal(test.key, write.key)) {
        return use;
    }
    const bool tests_owner = test.kind == COMMAND_VALUE_EQUALS;
    if (tests_owner && write.kind == COMMAND_DELETE) { use.kind = PARTICIPANT_RELEASES; }
    if (write.kind == COMMAND_PUT && write.expiry.kind == COMMAND_EXPIRES_AFTER) {
        if (test.kind == COMMAND_ABSENT) { use.kind = PARTICIPANT_ACQUIRES; }
        if (tests_owner && slice_equal(test.value, write.value)) { use.kind = PARTICIPANT_RENEWS; }
        use.ttl_ms = (uint32_t)min_u64(write.expiry.ttl_ms, UINT32_MAX);
    }
    use.is_marked = lock_value_is_marked(tests_owner ? test.value : write.value);
    if (use.is_marked) { use.hash = participant__place(write.key); }
    return use;
}

static struct txn_id line_of(const struct participant_exec *self) {
    struct txn_id name = {{0}};
    memcpy(name.v, &self->lock.hash, sizeof(self->lock.hash));
    return name;
}

static struct participant_handoff *slot_of(const struct participant_exec *self) {
    return &self->participant->handoffs[self->lock.hash % PARTICIPANT_HANDOFFS];
}

static uint64_t trip_ns(const struct participant_exec *self, struct node_id gateway) {
    return self->participant->config.round_trip_ns(self->participant->config.ctx, gateway);
}

static void note_loser(struct participant_handoff *self, const struct participant_exec *loser,
                       uint64_t now_ns) {
    const struct node_id gateway = participant__gateway(loser);
    // The subtraction wraps around, which puts the previous gateway last.
    const uint32_t first = self->previous.v + 1;
    if (self->next.v != 0 && gateway.v - first >= self->next.v - first) { return; }
    self->next = gateway;
    self->forfeit_ns = now_ns + RETRY_NS + RETRY_TRIPS * trip_ns(loser, gateway);
}

static bool is_held(const struct participant_handoff *self, uint64_t now_ns) {
    return self->pending == NULL && now_ns < self->held_until_ns;
}

// Returns from when the attempt may be proposed.
static uint64_t turn_ns(const struct participant_exec *self,
                        const struct participant_handoff *handoff, uint64_t now_ns) {
    const struct node_id gateway = participant__gateway(self);
    if (is_held(handoff, now_ns)) {
        return node_id_equal(gateway, handoff->owner) ? 0 : handoff->taken_ns + LINGER_NS;
    }
    if (handoff->next.v == 0) { return 0; }
    if (handoff->pending != NULL) { return UINT64_MAX; }
    if (node_id_equal(gateway, handoff->next)) { return handoff->free_ns; }
    return handoff->free_ns + trip_ns(self, handoff->next) * 3 / 2 + REACTION_NS + MARGIN_NS;
}

bool participant__awaits_turn(struct participant_exec *self,
                              const struct command_commit_reader *commit) {
    self->lock = participant_lock_use_of(*commit);
    if (!self->lock.is_marked) { self->lock.kind = PARTICIPANT_NO_LOCK; }
    struct participant_handoff *handoff = slot_of(self);
    if (self->lock.kind != PARTICIPANT_ACQUIRES || handoff->lock_hash != self->lock.hash) {
        return false;
    }
    const uint64_t now_ns = participant__now(self->participant);
    const uint64_t halfway_ns = self->arrived_ns + (self->deadline_ns - self->arrived_ns) / 2;
    const uint64_t until_ns = min_u64(turn_ns(self, handoff, now_ns), halfway_ns);
    if (now_ns >= until_ns) { return false; }
    if (is_held(handoff, now_ns)) { note_loser(handoff, self, now_ns); }
    MARK("participant.awaits_lock_turn");
    return participant__park_in_line(self, WAITROOM_PASSES_BY, line_of(self), until_ns);
}

// A gateway that has just lost keeps a turn that it misses, because its waiter is still retrying.
static void note_winner(struct participant_handoff *self, const struct participant_exec *winner,
                        uint64_t now_ns) {
    self->owner = participant__gateway(winner);
    self->taken_ns = now_ns;
    if (self->next.v != 0 &&
        (node_id_equal(participant__gateway(winner), self->next) || now_ns >= self->forfeit_ns)) {
        self->previous = self->next;
        self->next.v = 0;
    }
}

void participant__note_lock_proposal(const struct participant_exec *self) {
    ASSERT(self->pending);
    struct participant_handoff *handoff = slot_of(self);
    if (self->lock.kind == PARTICIPANT_NO_LOCK || handoff->lock_hash != self->lock.hash) { return; }
    const bool takes = self->lock.kind == PARTICIPANT_ACQUIRES && handoff->pending == NULL &&
                       participant__now(self->participant) >= handoff->free_ns;
    if (takes || self->lock.kind == PARTICIPANT_RELEASES) { handoff->pending = self; }
}

void participant__note_lock_use(const struct participant_exec *self, enum status applied) {
    if (self->lock.kind == PARTICIPANT_NO_LOCK) { return; }
    struct participant_handoff *handoff = slot_of(self);
    const uint64_t now_ns = participant__now(self->participant);
    if (self->lock.kind == PARTICIPANT_ACQUIRES && applied == STATUS_CONDITION_FAILED) {
        if (handoff->lock_hash != self->lock.hash) {
            *handoff = (struct participant_handoff){.lock_hash = self->lock.hash};
        }
        note_loser(handoff, self, now_ns);
    }
    if (handoff->pending == self) {
        handoff->pending = NULL;
        waitroom_pass(self->participant->room, self->shard, line_of(self));
    }
    if (handoff->lock_hash != self->lock.hash || applied != STATUS_OK) { return; }
    if (self->lock.kind == PARTICIPANT_ACQUIRES) { note_winner(handoff, self, now_ns); }
    // The TTL, which is 0 for a release, began between the request's arrival and now.
    handoff->held_until_ns = self->arrived_ns + self->lock.ttl_ms * UINT64_C(1000000);
    handoff->free_ns = now_ns + self->lock.ttl_ms * UINT64_C(1000000);
    waitroom_pass(self->participant->room, self->shard, line_of(self));
}
