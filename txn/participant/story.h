// SPDX-License-Identifier: Apache-2.0
// story.h - a request's latency breakdown: how long it waited for each cause.
// Invariants: the time from the beginning to since_ns is in `waits`, each moment under one cause;
//             it is only diagnostic.
// Ownership:  the caller's, until its call is done. Every function takes NULL, and does nothing.
// Thread:     the shard loop.
// See:        docs/reference/logs.md "Slow calls"; tests/unit/txn/router/router_story_test.c
#pragma once

#include "txn/command/command_wait.h"

// Where a request was sent.
struct story_place {
    struct shard_id shard;  // 0 = none is known
    struct node_id node;    // 0 = none was asked
};

// Initialize with since_ns set and all else zero.
struct story {
    uint64_t since_ns;
    enum command_wait cause;  // of the time from since_ns on
    uint32_t attempts;        // requests to replicas, one after the other
    struct story_place place;
    struct command_waits waits;
    struct story_place longest;  // of the longest single wait
    uint64_t longest_ns;
};

// Ends the current wait, and starts one with the cause `next`.
void story_turn(struct story *self, uint64_t now_ns, enum command_wait next);
// Changes the cause of the current wait, without reading the clock.
static inline void story_blame(struct story *self, enum command_wait cause) {
    if (self != NULL) { self->cause = cause; }
}
// Records the transaction whose lock the request waits for.
static inline void story_holder(struct story *self, struct txn_id holder) {
    if (self != NULL) { self->waits.holder = holder; }
}
// Attributes the time spent waiting for a peer to the causes that it reports.
void story_explain(struct story *self, uint64_t now_ns, const struct command_waits *there);
// Reassigns the time spent on unresponsive peers to the wait for a leader, once another node leads.
void story_superseded(struct story *self);

// Starts the breakdown of a subrequest as a copy of its parent's. Returns it, or NULL without one.
struct story *story_fork(const struct story *self, struct story *out_part);
// Replaces the parent's breakdown with that of a subrequest. The part that ends last explains the
// call.
void story_join(struct story *self, const struct story *part);
