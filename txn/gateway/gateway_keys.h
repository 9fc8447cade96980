// SPDX-License-Identifier: Apache-2.0
// gateway_keys.h - the commit queue's table: which commits hold each key, and which wait for it.
// Invariants: a set holds all of its keys or none; the holders of a key share one mode; waiters
//             are in order of arrival. Keys are compared by hash, so a collision is a conflict.
// Ownership:  the caller owns the sets and their arrays. A key's name is a view into its commit.
// Thread:     the shard loop.
// See:        docs/internals/protocols/commit-queue.md; tests/unit/txn/gateway/gateway_queue_test.c
#pragma once

#include "txn/command/command.h"

enum { GATEWAY_KEY_BUCKETS = 4096 };

// Commits can share a key if they use it in the same mode, except for EXCLUSIVE.
enum gateway_key_mode {
    GATEWAY_KEY_READ,
    GATEWAY_KEY_MERGE,
    GATEWAY_KEY_ONE_PHASE_WRITE,  // takes no lock on the shard
    GATEWAY_KEY_EXCLUSIVE,
};

struct gateway_key {
    uint64_t hash;
    struct slice name;
    enum gateway_key_mode mode;
    bool is_read;
    bool is_put;
    struct gateway_key_set *set;
    struct gateway_key *prev;
    struct gateway_key *next;
};

enum gateway_keys_state { GATEWAY_KEYS_IDLE, GATEWAY_KEYS_WAITING, GATEWAY_KEYS_HELD };

// The keys of one commit.
struct gateway_key_set {
    struct txn_id txn;
    struct hlc_ts snapshot;  // of its reads; zero = it has none
    struct slice home;       // the key of its first mutation; empty if that takes no key
    uint64_t arrived_ns;
    enum gateway_keys_state state;
    uint32_t count;
    struct gateway_key *keys;
    const struct gateway_key *stale;  // a read that was overwritten during the wait, or NULL
    struct hlc_ts stale_at;
};

// A zeroed table is empty.
struct gateway_keys {
    struct gateway_key *holders[GATEWAY_KEY_BUCKETS];
    struct gateway_key *waiters[GATEWAY_KEY_BUCKETS];
};

struct gateway_key_conflict {
    struct slice key;
    struct txn_id txn;
};

// Fills an empty set from a newly opened commit without conditions. `keys` has room for all of its
// operations. Ranges and outbox messages are skipped.
void gateway__keys_collect(struct gateway_key_set *set, struct command_commit_reader *reader,
                           bool is_one_phase);
// Changes the state of a set. Returns whether others may be waiting for the keys that it left.
bool gateway__keys_move(struct gateway_keys *self, struct gateway_key_set *set,
                        enum gateway_keys_state state);
// Finds a conflicting holder, or else a conflicting waiter that is ahead of the set and arrived
// before `before_ns`.
bool gateway__keys_conflict(const struct gateway_keys *self, const struct gateway_key_set *set,
                            uint64_t before_ns, struct gateway_key_conflict *out);
// Marks the waiters whose reads were overwritten when `set` committed at `timestamp`.
void gateway__keys_mark_stale(const struct gateway_keys *self, const struct gateway_key_set *set,
                              struct hlc_ts timestamp);
