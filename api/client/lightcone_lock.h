// SPDX-License-Identifier: Apache-2.0
// lightcone_lock.h - liblightcone: locks and leader election, built on expiring keys.
// Invariants: I1 each owner's fencing token is greater than any previous owner's. I2 a lost lock
//             stays lost. I3 only the token and the condition prevent stale writes, because a
//             process can pause right after checking its lock.
// Ownership:  options are copied. Release locks and close observers before their client.
// Thread:     these functions block; never call them from a callback. Locks are thread-safe until
//             released; observers are not. Each lock has a renewal thread.
// See:        docs/how-to/locks.md; tests/cluster/data/lock_test.py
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

// A lock's owner or an election's leader, as seen by other clients. Omits the fencing token.
struct lc_holder {
    bool found;  // if false, the lock is free and the rest is empty
    char owner[LC_OWNER_DIGITS + 1];
    char text[LC_LEADER_TEXT_MAX + 1];  // set by lc_campaign
    uint64_t expires_at;                // a timestamp; advances on renewal
};

// --- Locking ---

// Receives the last known holder. Return false to stop waiting.
typedef bool (*lc_waiting_fn)(void *ctx, const struct lc_holder *holder);

struct lc_lock_options {
    uint32_t keyspace;
    struct slice key;
    uint32_t ttl_ms;        // time from the last renewal to expiry; 0 = LC_LOCK_TTL_MS
    uint64_t wait_ms;       // 0 = try once; LC_WAIT_FOREVER
    lc_waiting_fn waiting;  // optional; runs on the waiting thread about every 100 ms
    void *ctx;
};

struct lc_lock;

// Acquires the lock and renews it until it is released or lost. Waiting survives node failures.
// CONDITION_FAILED: still busy; the message names the holder. CANCELLED: `waiting` returned false.
// INVALID_ARGUMENT: bad options, or the key's value is not a lock. After UNKNOWN_OUTCOME, the key
// may stay locked for one TTL.
NODISCARD enum status lc_lock_take(struct lc_client *client, const struct lc_lock_options *options,
                                   struct lc_lock **out_lock, struct err *err);
// Like lc_lock_take, but publishes `text`, such as the leader's address.
NODISCARD enum status lc_campaign(struct lc_client *client, const struct lc_lock_options *options,
                                  const char *text, struct lc_lock **out_lock, struct err *err);

// Returns the fencing token. External systems should reject tokens below the highest seen.
uint64_t lc_lock_token(const struct lc_lock *self);
// Returns the key's value: 32 hex digits, plus a space and the text for lc_campaign.
const char *lc_lock_owner(const struct lc_lock *self);
// Returns a condition, for commits in the lock's keyspace, that is true while this owner holds the
// lock. It borrows the lock's memory.
struct lc_condition lc_lock_condition(const struct lc_lock *self);

// Checks locally. Once the lock is lost, returns false with the cause in err (may be NULL).
bool lc_lock_held(struct lc_lock *self, struct err *err);
// Waits up to wait_ms for the lock to be lost. Returns true if it is.
bool lc_lock_wait_lost(struct lc_lock *self, uint64_t wait_ms);
// Returns a descriptor for poll or epoll that becomes readable when the lock is lost. Do not read
// or close it.
int lc_lock_lost_fd(const struct lc_lock *self);

// Releases the lock or resigns, and always frees `self`, which may be NULL. CONDITION_FAILED: the
// lock was already lost, or its keyspace is gone. After other errors, the lock is left to expire.
enum status lc_lock_release(struct lc_lock *self, struct err *err);

// --- Observing ---

// Reads the leader of an election, or the owner of a lock.
NODISCARD enum status lc_leader(struct lc_client *client, uint32_t keyspace, struct slice key,
                                struct lc_holder *out, struct err *err);

struct lc_observer;

// Creates an observer, which starts at the first lc_observer_next.
struct lc_observer *lc_observe(struct lc_client *client, uint32_t keyspace, struct slice key);
// The first call returns the current holder. Later calls wait up to wait_ms for a new holder or a
// free lock. *out is valid until the next call, or NULL if nothing changed. Short-lived holders may
// be skipped. UNAVAILABLE: no node responded within the client's timeout; call again to retry.
NODISCARD enum status lc_observer_next(struct lc_observer *self, uint32_t wait_ms,
                                       const struct lc_holder **out, struct err *err);
// NULL is allowed.
void lc_observer_close(struct lc_observer *self);
