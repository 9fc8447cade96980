// SPDX-License-Identifier: Apache-2.0
// answers.h - completing a request: its outcome, its response and the slow-request log.
// See:        api/data/README.md; docs/reference/logs.md "Slow calls"; txn/gateway/gateway_settle.c
#pragma once

#include "api/data/data.h"
#include "txn/command/command_context.h"
#include "txn/command/command_id.h"
#include "txn/gateway/gateway_rate.h"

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

// --- Finding the outcome of a transaction id, settling it, and keeping users' ids apart ---
// Invariants: settling never sends a commit. It holds memory only while it is active.
// Ownership:  the caller owns the struct, which begins zeroed, and the call. A commit's payload
//             must be writable.
// Thread:     the loop.

// Who sends a Commit or TxnStatus, and how.
struct data_asker {
    uint64_t user;   // as in command_outcome; 0 for a generated id
    bool sees_all;   // TxnStatus: it finds and settles the transactions of all users
    bool is_reader;  // TxnStatus: it may not write the key
    bool settles;
    bool is_staging;  // Commit: a restore is filling its keyspace, and copies index entries itself
    enum gateway_rate_mode rate_mode;
    // Commit: runs it instead of the gateway, and passes the result to its `done`. May be NULL.
    void (*start_commit)(struct router_call *call);
};

// Starts a client's call. All commits of the Data service pass here, so that txn/collection can
// complete them. End the call early with collection_withdraw.
void data__admit(struct data *data, struct router_call *call, const struct data_asker *asker);

enum data_settle_step {
    DATA_FIND_PRIVATE,
    DATA_COMMIT,
    DATA_FIND_HOLDER,
    DATA_RESERVE,
    DATA_ASK,
    DATA_SETTLE,
    DATA_CLOSE_KEY,
    DATA_ASK_OTHER,
    DATA_SETTLE_OTHER
};

struct data_settle {
    bool is_active;  // read-only: the call's `done` must pass its result to data__settle_step
    // Private.
    enum data_settle_step step;
    enum status refusal;  // of the commit
    struct data_asker asker;
    struct txn_id txn;      // as it was sent
    struct txn_id running;  // the same, or a private id
    struct slice commit;    // empty for TxnStatus
    struct slice key;
    struct slice key_high;
    uint8_t id_key[COMMAND_ID_KEY_SIZE];
    struct buf payload;    // of the step, if it has more than an id
    uint32_t reservation;  // the next one to take or close
    // The outcome that is reported once the key is closed.
    enum status verdict;
    struct hlc_ts verdict_at;
    uint32_t failed_condition;
    bool has_asked_again;
    bool aborts_for_all;  // its aborts name no user
    bool is_refused;      // a plain commit that has turned to settling
};

// Call it just before data__admit. It turns a COMMIT or TXN_STATUS into its first step, if it
// takes several, and ignores other calls.
void data__settle_begin(struct data_settle *self, struct data *data, struct router_call *call,
                        struct txn_id txn, struct data_asker asker);
// Starts the next step, or calls `done` again with the result of the original call. A commit that
// settles gets STATUS_OK if it is aborted, with an outcome that says so.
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
