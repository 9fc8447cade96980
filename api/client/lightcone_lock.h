// SPDX-License-Identifier: Apache-2.0
// lightcone_lock.h - liblightcone: locks and elections, made of keys that expire. From cluster
// version 10 on.
// Invariants: I1 the token of a key's owner is larger than those of all owners before it. I2 a lost
//             lock stays lost. I3 only the token and the condition protect anything: a process may
//             be frozen right after it has heard that its lock is held.
// Ownership:  options are copied. Release locks and close observers before their client.
// Thread:     the functions wait, so no callback may call them. Any thread may use a lock until its
//             release; one thread at a time uses an observer. Each lock has a thread that keeps it.
// See:        docs/how-to/locks.md; tests/e2e/lock_test.py
#pragma once

#include "api/client/lightcone.h"

enum {
    LC_LOCK_TTL_MS = 15000,
    LC_LOCK_TTL_MS_MIN = 100,
    LC_LOCK_TTL_MS_MAX = 86400000,
    LC_OWNER_DIGITS = 32,
    LC_LEADER_TEXT_MAX = 1024
};
#define LC_WAIT_FOREVER UINT64_MAX

// The owner of a lock, or the leader of an election, as others see it. They cannot learn its token.
struct lc_holder {
    bool found;  // false: the key is free, and the rest is empty
    char owner[LC_OWNER_DIGITS + 1];
    char text[LC_LEADER_TEXT_MAX + 1];  // of a leader
    uint64_t expires_at;                // a timestamp, which each keep moves on
};

// --- Owning ---

// Returns false to give up waiting. The holder is the one that was seen last.
typedef bool (*lc_waiting_fn)(void *ctx, const struct lc_holder *holder);

struct lc_lock_options {
    uint32_t keyspace;
    struct slice key;
    uint32_t ttl_ms;        // how long the lock outlasts a silent owner; 0 = LC_LOCK_TTL_MS
    uint64_t wait_ms;       // 0 = try once; LC_WAIT_FOREVER
    lc_waiting_fn waiting;  // may be NULL; runs on the caller's thread, about each 100 ms of a wait
    void *ctx;
};

struct lc_lock;

// Takes the lock, and keeps it until it is released or lost. A wait outlasts nodes that fail.
// CONDITION_FAILED: it stayed busy, and the message names the holder. CANCELLED: `waiting` gave up.
// INVALID_ARGUMENT, also when the key holds a value that is no lock. After UNKNOWN_OUTCOME the key
// may stay taken for one ttl.
NODISCARD enum status lc_lock_take(struct lc_client *client, const struct lc_lock_options *options,
                                   struct lc_lock **out_lock, struct err *err);
// Takes the lock as lc_lock_take does, with a text that tells others of the leader.
NODISCARD enum status lc_campaign(struct lc_client *client, const struct lc_lock_options *options,
                                  const char *text, struct lc_lock **out_lock, struct err *err);

// Returns the fencing token. A receiver refuses one that is smaller than the largest it has seen.
uint64_t lc_lock_token(const struct lc_lock *self);
// Returns the value of the key: 32 hexadecimal digits; of a leader also a space and the text.
const char *lc_lock_owner(const struct lc_lock *self);
// Returns the condition that lets a commit in the lock's keyspace happen only while the key names
// this owner. It points into the lock.
struct lc_condition lc_lock_condition(const struct lc_lock *self);

// Returns false, and the cause in err, once the lock is lost. Asks no node. err may be NULL.
bool lc_lock_held(struct lc_lock *self, struct err *err);
// Waits up to wait_ms for the loss, and returns whether it has come.
bool lc_lock_wait_lost(struct lc_lock *self, uint64_t wait_ms);
// Returns a descriptor that becomes readable at the loss, for poll or epoll. Do not read or close
// it.
int lc_lock_lost_fd(const struct lc_lock *self);

// Gives the lock back, or resigns, and frees it whatever the status. CONDITION_FAILED: the key did
// not name this owner any more, or its keyspace is gone. After other errors the key expires with
// its ttl. NULL is allowed.
enum status lc_lock_release(struct lc_lock *self, struct err *err);

// --- Looking on ---

// Reads the leader of an election, or the owner of a lock.
NODISCARD enum status lc_leader(struct lc_client *client, uint32_t keyspace, struct slice key,
                                struct lc_holder *out, struct err *err);

struct lc_observer;

// Makes an observer. It begins at the first lc_observer_next.
struct lc_observer *lc_observe(struct lc_client *client, uint32_t keyspace, struct slice key);
// Gives the present holder at first; from then on waits up to wait_ms for another one, or for a
// free key. *out is NULL when nothing has changed, and lives until the next call. A holder that
// came and went in a moment may be left out. UNAVAILABLE: no node has answered for the client's
// timeout, and the next call tries on.
NODISCARD enum status lc_observer_next(struct lc_observer *self, uint32_t wait_ms,
                                       const struct lc_holder **out, struct err *err);
// NULL is allowed.
void lc_observer_close(struct lc_observer *self);
