// SPDX-License-Identifier: Apache-2.0
// answers.h - completing a request: its outcome, its response and the slow-request log.
// See:        api/data/README.md; docs/reference/logs.md "Slow calls"; txn/gateway/gateway_settle.c
#pragma once

#include "api/data/data.h"
#include "txn/command/command_context.h"

// --- Responses, also for api/stream ---
// Invariants: a gateway result becomes the same error in every method.
// Ownership:  an error has views into the arguments.
// Thread:     the loop.

// Writes the ResponseHeader. A certificate without a method is omitted.
void data_put_header(struct data *self, struct proto_writer *w,
                     const struct command_certificate *certificate);
// Returns the error of a failed gateway call. `txn` is the id of a commit.
struct rpc_error data_call_error(const struct router_call *call, const struct txn_id *txn,
                                 const struct router_result *result);
// Returns the deadline for one gateway call of a long RPC.
uint64_t data_step_deadline_ns(uint64_t now_ns, const struct rpc_call *call);

// --- Finding the outcome of a transaction id, and aborting the id if it has none ---
// Invariants: it never sends a commit. It holds memory only while it is active.
// Ownership:  the caller owns the struct, which begins zeroed, and the call.
// Thread:     the loop.

struct data_settle {
    bool is_active;  // read-only: the call's `done` must pass its result to data__settle_step
    // Private.
    struct txn_id txn;
    struct slice commit;  // empty for TxnStatus
    struct buf resolution;
};

// Call it just before gateway_start, with a TXN_STATUS or a COMMIT.
void data__settle_begin(struct data_settle *self, struct router_call *call, struct txn_id txn);
// Starts the next step, or calls `done` again with the result of the original call. An aborted
// commit gets STATUS_OK, with an outcome that says so.
void data__settle_step(struct data_settle *self, struct data *data, struct router_call *call,
                       const struct router_result *result);

// --- Logging `rpc.slow` for a request that took longer than log.slow_ms ---
// Invariants: a request gives one line at most; one that is fast costs a reading of the clock.
// Ownership:  a timer is a part of its request's state.
// Thread:     a timer begins where its request arrives, and ends on the loop.

struct data_timer {
    uint64_t began_ns;
    struct story story;  // for the request's router_call
};

static inline void data__timer_begin(struct data_timer *self, uint64_t now_ns) {
    *self = (struct data_timer){.began_ns = now_ns, .story.since_ns = now_ns};
}

// Ends the timer. Returns whether data__tell_slow is due.
bool data__is_slow(const struct data *self, struct data_timer *timer);

// What the line says besides the times.
struct data_slow {
    const char *stream;  // "Batch", "Transact"; NULL = a call of its own
    const char *method;
    uint32_t keyspace;  // 0 = not known
    enum status status;
    struct txn_id txn;  // zero = none
    struct command_trace trace;
};
// Fills method and keyspace by the command.
struct data_slow data__slow_of(const struct router_call *call, enum status status);
void data__tell_slow(struct data *self, const struct data_timer *timer,
                     const struct data_slow *slow);
