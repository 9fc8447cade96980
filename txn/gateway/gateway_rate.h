// SPDX-License-Identifier: Apache-2.0
// gateway_rate.h - rate limits: each limited keyspace has a balance of operations and one of bytes
// at this gateway. Requests pass while both are positive, and otherwise wait in order.
// Invariants: a waiter has been sent nowhere, and waits for at most a second and half of its
//             timeout. A commit is refused only if its shard knows nothing of its ID.
// Ownership:  the caller owns a toll until it is decided or withdrawn; calls as in gateway.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md; tests/unit/txn/gateway/gateway_rate_test.c
#pragma once

#include "dataplane/base/fair_pool.h"
#include "dataplane/base/timers.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/gateway/gateway.h"

// api/proto/errors.c recognizes a refusal by this prefix.
#define GATEWAY_RATE_TEXT "rate limit reached"

enum {
    GATEWAY_RATE_QUEUE_SIZE = 4 << 20,  // a fair pool for the waiters of all keyspaces
    GATEWAY_RATE_WAITER_SIZE_MIN = 4 << 10,
};

// --- Limits ---

// Sets a keyspace's limits, of which at least one is not zero. A change forgives its debt.
void gateway_rate_set(struct gateway *self, uint32_t keyspace, const char *name,
                      const struct shard_options *options);
// Lifts all limits that have not been set since the previous sweep.
void gateway_rate_sweep(struct gateway *self);
bool gateway_rate_is_limited(const struct gateway *self, uint32_t keyspace);
// Returns how many rows a page of a scan should have at most; UINT32_MAX without a limit.
uint32_t gateway_rate_page_rows(const struct gateway *self, uint32_t keyspace);

// --- Requests of any protocol ---

struct gateway_cost {
    uint64_t ops;
    uint64_t size;
};

enum gateway_rate_mode {
    GATEWAY_RATE_NEW,      // may wait, and may be refused
    GATEWAY_RATE_ONGOING,  // continues admitted work: may wait, but is never refused
    GATEWAY_RATE_URGENT,   // only pays
    GATEWAY_RATE_FREE,     // a gateway call that the client did not ask for
};

// What one request pays.
struct gateway_toll {
    uint32_t keyspace;
    enum gateway_rate_mode mode;
    struct gateway_cost cost;  // without the result
    bool has_result;           // if it is admitted, gateway_rate_settle follows
    uint64_t deadline_ns;
    // Gets NULL if the request is admitted, possibly before gateway_rate_enter returns.
    void (*decided)(void *ctx, const struct router_result *refusal);
    void *ctx;
    // Private.
    struct gateway_cost deposit;    // paid in advance for the result
    struct gateway_bucket *bucket;  // while it waits
    uint64_t since_ns;
    struct timer timer;
    struct gateway_toll *prev;
    struct gateway_toll *next;
};

// The keyspace must be limited.
void gateway_rate_enter(struct gateway *self, struct gateway_toll *toll);
// Ends a wait without a decision.
void gateway_rate_withdraw(struct gateway_toll *toll);
void gateway_rate_settle(struct gateway *self, const struct gateway_toll *toll,
                         struct gateway_cost result);

// --- Gateway calls ---

// Returns false if the call is free, and the caller is to start it. Otherwise this does as
// gateway_start once the call is admitted. gateway_cancel works throughout.
bool gateway_rate_takes(struct gateway *self, struct router_call *call,
                        enum gateway_rate_mode mode);

// Starts the call of a client, subject to its keyspace's rate limits.
static inline void gateway_admit(struct gateway *self, struct router_call *call,
                                 enum gateway_rate_mode mode) {
    if (!gateway_rate_takes(self, call, mode)) { gateway_start(self, call); }
}

static inline bool gateway_rate_is_refusal(const struct router_result *result) {
    return result->status == STATUS_OVERLOADED &&
           slice_has_prefix(result->detail, SLICE_LITERAL(GATEWAY_RATE_TEXT));
}

// --- Private to the gateway ---

struct gateway_rate {
    struct gateway_bucket *buckets;  // by keyspace
    struct gateway_payer *payers;    // by call
    struct fair_pool queue;
    struct heap timers;
};

// Cancels the calls that wait or have yet to pay for their results.
void gateway__rate_cancel_calls(struct gateway *self);
// Call it before the other modules close. Other tolls must have been withdrawn.
void gateway__rate_close(struct gateway *self);
