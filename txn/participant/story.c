// SPDX-License-Identifier: Apache-2.0
// Only one wait is open at a time, so a typical call needs no extra clock reads: the cause changes
// where the time is already known, and the caller closes the last wait.
//
// While another node works, the gateway only knows that it waits for a peer. That node's response
// lists its own waits, which then replace this one. The response may arrive after its attempt has
// timed out and the gateway has asked other nodes for the leader. That time is reassigned too.
#include "txn/participant/story.h"

enum { NS_PER_US = 1000 };

void story_turn(struct story *self, uint64_t now_ns, enum command_wait next) {
    if (self == NULL) { return; }
    const uint64_t ns = now_ns > self->since_ns ? now_ns - self->since_ns : 0;
    command_waits_add(&self->waits, self->cause, ns / NS_PER_US);
    if (ns >= self->longest_ns && self->place.shard.v != 0) {
        self->longest = self->place;
        self->longest_ns = ns;
    }
    self->since_ns += ns;
    self->cause = next;
}

// Moves at most `us` from one cause to another, and returns how much is left to move.
static uint32_t move(struct command_waits *self, enum command_wait from, enum command_wait to,
                     uint32_t us) {
    const uint32_t moved = us < self->us[from] ? us : self->us[from];
    self->us[from] -= moved;
    command_waits_add(self, to, moved);
    return us - moved;
}

void story_explain(struct story *self, uint64_t now_ns, const struct command_waits *there) {
    if (self == NULL) { return; }
    story_turn(self, now_ns, self->cause);
    // The time that the other node spent working still counts as a wait for that peer.
    for (enum command_wait cause = COMMAND_WAIT_LOCK; cause < COMMAND_WAIT_COUNT; cause++) {
        const uint32_t left = move(&self->waits, COMMAND_WAIT_PEER, cause, there->us[cause]);
        (void)move(&self->waits, COMMAND_WAIT_LEADER, cause, left);
    }
    if (there->us[COMMAND_WAIT_LOCK] > 0) { self->waits.holder = there->holder; }
}

void story_superseded(struct story *self) {
    if (self == NULL) { return; }
    (void)move(&self->waits, COMMAND_WAIT_PEER, COMMAND_WAIT_LEADER, UINT32_MAX);
}

struct story *story_fork(const struct story *self, struct story *out_part) {
    if (self == NULL) { return NULL; }
    *out_part = *self;
    return out_part;
}

void story_join(struct story *self, const struct story *part) {
    if (self != NULL) { *self = *part; }
}
