// SPDX-License-Identifier: Apache-2.0
// lock_wait.h - decides the next step of a call that acquires or observes a lock.
// Invariants: an acquisition commits at most once, and responds only after that commit, so no other
//             attempt with its transaction id can take the lock later. Only a read or a change
//             makes a lock free: the local clock merely prompts a read.
// Ownership:  the caller owns the struct; values are copied.
// Thread:     pure.
// See:        docs/how-to/locks.md "How it works"; tests/unit/api/stream/lock_wait_test.c
#pragma once

#include "dataplane/base/lock_value.h"
#include "txn/command/command.h"

enum {
    LOCK_OWNER_SIZE = LOCK_MARK_AT / 2,
    LOCK_TEXT_SIZE_MAX = 1024,
    LOCK_VALUE_SIZE_MAX = LOCK_OWNER_DIGITS + 1 + LOCK_TEXT_SIZE_MAX,
    LOCK_TTL_MS_MIN = 100,
    LOCK_TTL_MS_MAX = 24 * 3600 * 1000,
};

struct lock_value {
    size_t size;
    uint8_t data[LOCK_VALUE_SIZE_MAX];
};
// `owner` has LOCK_OWNER_SIZE bytes, and `text` at most LOCK_TEXT_SIZE_MAX.
void lock_value_init(struct lock_value *self, struct slice owner, struct slice text);
struct slice lock_value_owner(const struct lock_value *self);
struct slice lock_value_text(const struct lock_value *self);

enum lock_step {
    LOCK_SLEEP,     // until the key changes, or the given time
    LOCK_STAND_BY,  // without a watch, until the line moves or the given time
    LOCK_READ,      // strongly; then call lock_wait_on_read
    LOCK_CHECK_ID,  // look up the transaction's outcome; then call lock_wait_on_id
    LOCK_COMMIT,    // if the condition fails, call lock_wait_on_busy
    LOCK_GIVE_UP,   // respond with the holder
    LOCK_REFUSE,    // the value is not a lock
};

// Starts zeroed, which makes an observer.
struct lock_wait {
    // Set by an acquisition before its first step.
    struct lock_value mine;
    uint64_t until_ns;  // when it stops waiting
    uint64_t turn_ns;   // before each step: from when its line lets it try (lock_line.h)
    // Read-only.
    enum { LOCK_UNKNOWN, LOCK_FREE, LOCK_HELD, LOCK_FOREIGN } state;
    struct hlc_ts at;  // the state is that of this timestamp
    struct lock_value holder;
    struct hlc_ts expires;
    uint64_t turns;  // grows when the owner changes
    // Private.
    enum { LOCK_ID_UNCHECKED, LOCK_ID_UNUSED, LOCK_ID_USED } id;
    enum { LOCK_UNTRIED, LOCK_TRYING, LOCK_TRIED } attempt;
    bool was_passed;     // another waiter has taken the lock during the wait
    uint64_t reread_ns;  // an overdue expiry is not checked again before this
};

// Returns the next step, and when a sleep or standby ends (UINT64_MAX = never). `clock` is the
// node's.
enum lock_step lock_wait_next(struct lock_wait *self, uint64_t now_ns, struct hlc_ts clock,
                              uint64_t *out_wake_ns);
void lock_wait_on_read(struct lock_wait *self, const struct command_row *row, struct hlc_ts at,
                       uint64_t now_ns);
void lock_wait_on_change(struct lock_wait *self, const struct command_row *row);
// The changes are no longer available, so the key has to be read again.
void lock_wait_on_gap(struct lock_wait *self);
// The first in its line has seen this owner take the lock. Returns whether that calls for a step.
bool lock_wait_on_owner(struct lock_wait *self, struct slice owner);
void lock_wait_on_id(struct lock_wait *self, bool has_outcome);
void lock_wait_on_busy(struct lock_wait *self);

// Returns when to stop waiting, leaving time for the commit. `deadline_ns` may be UINT64_MAX.
uint64_t lock_wait_until_ns(uint64_t now_ns, uint32_t wait_ms, uint64_t deadline_ns);
