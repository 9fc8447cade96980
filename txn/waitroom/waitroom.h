// SPDX-License-Identifier: Apache-2.0
// waitroom.h - the waiting room of a node: requests that wait for prepared transactions of the
// shards led here, and who has to be asked how those end: sans-IO.
// Invariants: a waiter is woken exactly once per wait; the oldest of those that wait for one holder
//             first; numbers of waiters and of holders watched are bounded; a holder that stays is
//             reported, and reported again with growing distance.
// Ownership:  waiters are embedded in their requests and alive until woken or until they left;
//             holders belong to the lock tables.
// Thread:     the shard loop.
// See:        txn/waitroom/README.md; docs/internals/protocols/transactions.md "Recovery";
//             tests/unit/txn/waitroom/waitroom_test.c
#pragma once

#include "dataplane/base/heap.h"
#include "txn/lock/lock_table.h"

struct waitroom;

struct waitroom_config {
    uint32_t waiters_max;
    uint32_t holders_max;        // watched at once
    uint64_t recovery_after_us;  // txn_recovery_after; three round trips come on top
    uint64_t now_ns;
    // The longest round trip to a replica of the shard (may be NULL: none takes time).
    uint64_t (*farthest_us)(void *ctx, struct shard_id shard);
    // Locks of a shard, NULL when this node does not lead it. *out_quiet: nothing that was appended
    // to its log is still to be applied, so that a table without holders stays empty until
    // waitroom_note.
    const struct lock_table *(*locks)(void *ctx, struct shard_id shard, bool *out_quiet);
    // The log is about to decide whether the id will hold anything there; waitroom_on_resolved
    // follows if not (may be NULL).
    bool (*is_deciding)(void *ctx, struct shard_id shard, struct txn_id txn);
    // The coordinator of this holder is silent, or it keeps somebody waiting (may be NULL). Must
    // not resolve it before returning.
    void (*recover)(void *ctx, struct shard_id shard, const struct lock_holder *holder);
    void *ctx;
};

enum waitroom_wake {
    WAITROOM_AGAIN,    // look again: the holder is resolved, or it is time
    WAITROOM_EXPIRED,  // the deadline passed
};

// A line is a named queue of waiters for a key that one of them holds at a time. Only
// waitroom_pass wakes the next waiter; the end of a transaction does not.
enum waitroom_line {
    WAITROOM_NOT_IN_LINE,
    WAITROOM_TAKES,
    WAITROOM_TAKES_OR_DIES,   // and has to look who got it whenever somebody else did
    WAITROOM_PASSES_BY,       // wants only that nobody has it
    WAITROOM_PASSES_OR_DIES,  // and is woken by every release, which may make its reads stale
};

struct waitroom_holder;

// Fields before "private" are the caller's.
struct waitroom_waiter {
    struct shard_id shard;
    struct txn_id holder;  // zero: waits for time alone; in line: the name
    enum waitroom_line line;
    struct txn_id txn;           // who waits; zero = a read
    struct txn_attempt attempt;  // of a prepare
    struct hlc_ts begin;         // the smaller is woken first
    uint64_t again_ns;           // look again then at the latest
    uint64_t deadline_ns;
    void (*wake)(struct waitroom_waiter *self, enum waitroom_wake why);
    uint64_t owner;  // in the fair pool of waiters
    // private
    uint64_t since_ns;
    struct waitroom *room;  // NULL outside
    struct waitroom_holder *at;
    struct waitroom_waiter *next;
    struct waitroom_waiter *previous;
    bool ready;
    struct heap_node timer;
};

struct waitroom *waitroom_create(const struct waitroom_config *config);
// Nobody may be waiting.
void waitroom_destroy(struct waitroom *self);

// OVERLOADED: wake will not be called. A holder that is resolved already wakes it within a
// millisecond.
NODISCARD enum status waitroom_wait(struct waitroom *self, struct waitroom_waiter *waiter,
                                    uint64_t now_ns);
// Ends a wait early; no effect on one that is over.
void waitroom_leave(struct waitroom_waiter *waiter);

// The id holds nothing on the shard any more. Wakes nobody before the next on_time, which is due at
// once: this may be the middle of a turn.
void waitroom_on_resolved(struct waitroom *self, struct shard_id shard, struct txn_id txn);
// What is waited for under this name is free. With the next on_time the first who takes it is
// woken, and before it those who pass by.
void waitroom_pass(struct waitroom *self, struct shard_id shard, struct txn_id name);
// The shard may have holders now: one prepared, or this node began to lead it.
void waitroom_note(struct waitroom *self, struct shard_id shard);
// Everybody who waits at the shard looks again: this node leads it no more.
void waitroom_wake_shard(struct waitroom *self, struct shard_id shard);
// Reports the holder at the next on_time, however young it is: somebody asked for its outcome.
void waitroom_hurry(struct waitroom *self, struct shard_id shard, struct txn_id txn);

uint64_t waitroom_deadline_ns(const struct waitroom *self);
// wall is the wall clock as a timestamp: how old holders are is judged by it alone.
void waitroom_on_time(struct waitroom *self, uint64_t now_ns, struct hlc_ts wall);

// Holders of all shards led here, shard by shard, in each the oldest first; stops when visit
// returns false.
void waitroom_each_holder(struct waitroom *self,
                          bool (*visit)(void *ctx, struct shard_id shard,
                                        const struct lock_holder *holder, uint32_t waiters),
                          void *ctx);
// Those that wait for one holder, in the order in which they will be woken.
void waitroom_each_waiter(struct waitroom *self, struct shard_id shard, struct txn_id holder,
                          bool (*visit)(void *ctx, const struct waitroom_waiter *waiter),
                          void *ctx);

struct waitroom_stats {
    uint64_t waiting;     // now
    uint64_t waits;       // begun
    uint64_t overloaded;  // waits refused
    uint64_t expired;
    uint64_t reported;       // calls of recover
    uint64_t holders;        // prepared transactions of shards led here, as of the last sweep
    uint64_t oldest_age_us;  // of the oldest of them, then; 0 = none
};
struct waitroom_stats waitroom_stats(const struct waitroom *self);
// Asserts the invariants; O(waiters).
void waitroom_check(const struct waitroom *self);
