// SPDX-License-Identifier: Apache-2.0
// transact_internal.h - the state of a stream of Data.Transact, for the files that share it.
// Invariants: whoever has the request at hand has the buffer and the scratch memory: first the
//             poller, then the loop; the fields of the loop are the loop's alone; at most one of
//             running and holding.
// Ownership:  the call owns its state.
// Thread:     functions: the loop, with a request at hand.
// See:        api/data/transact.c
#pragma once

#include "api/data/doc.h"
#include "txn/gateway/gateway_claim.h"
#include "txn/interactive/interactive_retry.h"

enum {
    DATA_TRANSACT_KEPT_MAX = RPC_SMALL_SIZE,
    DATA_TRANSACT_HINT = 100,
    DATA_TRANSACT_CONTACTS_MAX = 8,
    DATA_TRANSACT_ERROR = 1,  // fields of TransactResponse
    DATA_TRANSACT_BEGUN = 2,
    DATA_TRANSACT_ROWS = 3,
    DATA_TRANSACT_WRITTEN = 4,
    DATA_TRANSACT_COMMITTED = 5,
    DATA_TRANSACT_ROLLED_BACK = 6,
};

enum data_transact_end {
    DATA_TRANSACT_HALF_CLOSED,
    DATA_TRANSACT_CANCELLED,
    DATA_TRANSACT_DRAIN,
    DATA_TRANSACT_END_COUNT
};

struct data_transact;

struct data_transact_end_task {
    struct loop_task task;
    struct data_transact *state;
    enum data_transact_end end;
};

// A shard's range, and a reading of its leader's clock from after the transaction began.
struct data_transact_contact {
    struct shard_id shard;  // zero = none
    uint64_t epoch;
    struct hlc_ts clock;
};

// What shows that the snapshot has every commit that was acknowledged before the transaction began.
struct data_transact_recency {
    bool is_certain;  // for all shards
    bool was_pinned;  // or that has been tried
    bool has_failed;
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];  // the key of the pin
    struct data_transact_contact
        asked;       // by the read under way; its clock is zero on first contact
    uint32_t count;  // the oldest contacts are overwritten
    struct data_transact_contact contacts[DATA_TRANSACT_CONTACTS_MAX];
};

// State of a call.
struct data_transact {
    struct data *data;
    struct loop_task task;  // the request at hand
    struct data_transact_end_task ends[DATA_TRANSACT_END_COUNT];
    struct router_call call;
    atomic_bool stopped;  // nothing is read any more
    uint64_t deadline_ns;
    struct command_trace trace;
    // Of the transaction.
    uint32_t keyspace;  // 0 = not begun
    struct txn_id txn;
    struct data_settle settle;  // of its commit
    struct hlc_ts begin;
    struct hlc_ts snapshot;  // zero = not chosen yet
    struct data_transact_recency recency;
    struct interactive buffer;
    uint64_t charged;  // in RPC_POOL_TRANSACTIONS
    struct gateway_claim hold;
    struct interactive_retry retry;
    bool has_read;           // a get or scan has arrived, so automatic locks are no longer due
    uint64_t first_read_ns;  // when the snapshot was read; 0 = not yet
    uint64_t elapsed_ns;     // from then to the commit request
    bool skips_default_ttl;
    // Of the request at hand.
    struct data_scratch *scratch;
    struct data_transact_request request;
    uint64_t request_size;  // charged in RPC_POOL_REQUESTS
    uint64_t reply_size;    // charged in RPC_POOL_REPLIES
    struct data_timer timer;
    enum status failure;          // that the client was told
    struct data_refusal refusal;  // status OK = to be done
    struct slice home;            // commit: the key whose shard keeps the outcome
    struct interactive_scan scan;
    struct collection_txn lent;  // to a collection call
    struct proto_writer reply;
    size_t rows_mark;
    struct buf out;
    struct buf fold;
    // The loop's.
    bool running;        // the gateway has the request
    bool is_in_doc;      // it runs as request.doc, and not as `call`
    bool holding;        // keys are being taken for it
    bool must_catch_up;  // with automatic locks, once they are held
    bool is_catching_up;
    bool ended[DATA_TRANSACT_END_COUNT];
    bool overflow;  // an answer found no room
    bool finished;
};

static inline struct data_transact *data__transact_of(void *member, size_t offset) {
    return (struct data_transact *)(void *)((uint8_t *)member - offset);
}

// --- transact.c ---

// Begins an answer, in state->reply.
void data__transact_writer(struct data_transact *state);
// Sends it; the last answer ends the stream.
void data__transact_send(struct data_transact *state, bool last);
// An error is the last answer.
void data__transact_fail(struct data_transact *state, const struct rpc_error *error);
void data__transact_fail_status(struct data_transact *state, enum status st, const char *text);
// The same, of state->refusal.
void data__transact_refuse(struct data_transact *state);
void data__transact_refused(struct data_refusal *out, enum status st, const char *field,
                            const struct interactive_refusal *why);
// Charges the buffer and the reply so far. Sets state->refusal if it returns false.
bool data__transact_charge(struct data_transact *state);
uint64_t data__transact_deadline(const struct data_transact *state);
enum gateway_rate_mode data__transact_rate_mode(const struct data_transact *state, bool commits);
// Call it when what was running has ended. Returns false if that has ended a canceled stream.
bool data__transact_resume(struct data_transact *state);
// Starts what scratch->encoded holds.
void data__transact_start(struct data_transact *state, enum command_kind kind, struct slice key,
                          struct slice key_high);

// --- transact_snapshot.c ---

// Returns the snapshot, or what chooses it, for a read of the keys from `low` to `high`.
struct command_snapshot data__transact_snapshot(struct data_transact *state, struct slice low,
                                                struct slice high);
// Takes the result of that read. Returns false if the snapshot is stale.
bool data__transact_adopt_snapshot(struct data_transact *state, const struct router_result *result);
// The same, and then it has failed the transaction.
bool data__transact_take_snapshot(struct data_transact *state, const struct router_result *result);
// Begins to catch up with every shard, if earlier attempts were stale. Returns whether it does.
bool data__transact_pin(struct data_transact *state);

// --- transact_locks.c ---

// Takes the locks that a get or scan needs, and then calls data__transact_read.
void data__transact_lock(struct data_transact *state);
void data__transact_held(struct gateway_claim *hold, const struct router_result *result);
void data__transact_caught_up(struct data_transact *state, const struct router_result *result);

// --- transact_doc.c ---

// Validates the JSON of a collection call, if the request is one, and may set state->refusal. On
// the loop, it returns false if it has to continue in the next turn. Any thread.
bool data__transact_check_doc(struct data_transact *state, bool is_on_loop);
void data__transact_doc(struct data_transact *state);

// --- transact_read.c ---

// Runs the get, scan or collection call.
void data__transact_read(struct data_transact *state);
// What the shards said.
void data__transact_put_rows(struct data_transact *state, struct slice payload,
                             const struct command_certificate *certificate);
void data__transact_scanned(struct data_transact *state, const struct router_result *result);
