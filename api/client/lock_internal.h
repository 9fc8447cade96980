// SPDX-License-Identifier: Apache-2.0
// lock_internal.h - what acquiring, renewing and observing a lock share.
// Invariants: times are those of lc__lock_now_ns. The timer of a held lock is set to its deadline.
// Ownership:  a lock owns its key, its descriptors and its keeper; an observer its key and stream.
// Thread:     `mu` guards the timer, `lost` and `cause`; `sent_ns` is the keeper's once that runs.
// See:        api/client/lightcone_lock.h; docs/how-to/locks.md "How it works"
#pragma once

#include "api/client/client_internal.h"
#include "api/client/lightcone_lock.h"

#define LC_LOCK_MS UINT64_C(1000000)
enum { LC_LOCK_PAUSE_MS = 100 };

struct lc_lock {
    struct lc_client *client;
    uint32_t keyspace;
    struct slice key;
    char owner[LC_OWNER_DIGITS + 1 + LC_LEADER_TEXT_MAX + 1];
    uint32_t ttl_ms;
    uint64_t token;
    uint64_t sent_ns;  // when the last commit that succeeded was first sent
    int timer_fd;      // readable from the deadline on
    int stop_fd;       // readable from the release on
    pthread_t keeper;
    pthread_mutex_t mu;
    bool lost;
    struct err cause;  // of the loss; before it, why the last keep failed
};

struct lc_observer {
    struct lc_client *client;
    uint32_t keyspace;
    struct slice key;
    struct lc_holder holder;
    bool has_reported;         // lc_observer_next has returned a holder
    uint64_t due_ns;           // of the next read
    struct lc_follow *stream;  // of Data.Observe, or NULL
    uint64_t polls_until_ns;   // after that has failed
};

// --- lock_keep.c ---
// Returns the time of a clock that is never set, and that runs while the machine is suspended.
uint64_t lc__lock_now_ns(void);
// Returns the time wait_ms from now, UINT64_MAX at most.
uint64_t lc__lock_after(uint64_t wait_ms);
// Returns the milliseconds until a time, rounded up, and ms_max at most.
uint32_t lc__lock_ms_until(uint64_t until_ns, uint32_t ms_max);
// Returns why the lock is lost if a renewal or release ends with this status, or NULL.
const char *lc__lock_loss(enum status st);
// Returns the node that a request for the key goes to now. The map may change during the request.
struct lc_node *lc__lock_route(struct lc_client *client, uint32_t keyspace, struct slice key);
// Makes requests avoid the node for a while if the result is a timeout.
void lc__lock_shun(struct lc_node *node, const struct lc_result *result);
// Puts the key again if it names this owner.
NODISCARD enum status lc__lock_keep(struct lc_lock *self, uint32_t timeout_ms, struct err *err);
// Starts the keeper of a lock that was taken. RESOURCE_EXHAUSTED.
NODISCARD enum status lc__lock_keeper_start(struct lc_lock *self, struct err *err);
void lc__lock_keeper_stop(struct lc_lock *self);

// --- lock_observe.c ---
// Returns whether the error may be transient.
bool lc__lock_is_passing(enum status st);
// Reads the holder, and sets when to read again.
NODISCARD enum status lc__observer_read(struct lc_observer *self, uint32_t timeout_ms,
                                        struct err *err);
// Sleeps until a read is due, and until_ns at most. Returns whether it is.
bool lc__observer_sleep(struct lc_observer *self, uint64_t until_ns);
