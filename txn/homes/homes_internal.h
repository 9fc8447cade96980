// SPDX-License-Identifier: Apache-2.0
// homes_internal.h - what senders, receivers and loans share.
// Invariants: callbacks and messages only record what happened; timers act on it.
// Ownership:  as homes.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/base/timers.h"
#include "txn/command/command_retain.h"
#include "txn/crdt/crdt.h"
#include "txn/crdt/crdt_progress.h"
#include "txn/homes/homes.h"
#include "txn/homes/homes_batch.h"

enum {
    HOMES_HEARTBEAT_NS = 500000000,
    HOMES_PAUSE_NS = 100000000,   // after a failure
    HOMES_PAGE_SIZE = 256 << 10,  // unless one timestamp has more
};
#define HOMES_TIMEOUT_NS UINT64_C(5000000000)

struct homes {
    struct homes_config config;
    struct heap *timers;
    struct homes_sender *senders;      // by session
    struct homes_receiver *receivers;  // by keyspace
    struct homes_loan *loans;
    struct buf scratch;
    struct homes_stats stats;
};

static inline uint64_t homes__now(const struct homes *self) {
    return env_now(self->config.watches->env);
}

// Returns whether both are current homes of one keyspace.
bool homes__are_peers(const struct homes *self, uint32_t a, uint32_t b);
// Returns a quarter of the home's retention period, but at most `max_ns`.
uint64_t homes__quarter_retention_ns(const struct homes *self, uint32_t keyspace, uint64_t max_ns);
uint64_t homes__round_trip_ns(const struct homes *self, struct node_id node);
bool homes__is_reachable(const struct homes *self, struct node_id node);
// Returns a reachable replica of a key's shard: the next one after `last`, or without that its
// leader. 0 = there is none.
struct node_id homes__choose_node(const struct homes *self, uint32_t keyspace,
                                  struct slice user_key, struct node_id last);
void homes__send(struct homes *self, struct node_id to, const struct homes_message *message);
struct slice homes__full_key(uint32_t keyspace, struct slice user_key,
                             uint8_t out[SHARD_KEY_SIZE_MAX]);
void homes__set_bytes(struct bytes **field, struct slice value);

// homes_call.c: a gateway call that keeps its result, and then fires its owner's timer.
struct homes_call {
    struct router_call call;  // first
    struct homes *homes;
    struct timer *timer;
    uint32_t keyspace;
    enum { HOMES_CALL_IDLE, HOMES_CALL_RUNNING, HOMES_CALL_DONE } state;
    struct bytes *key;
    struct buf request;
    enum status status;
    struct hlc_ts timestamp;
    struct bytes *response;
};
void homes__call_init(struct homes_call *self, struct homes *homes, struct timer *timer,
                      uint32_t keyspace);
// Cancels it. Stop the timer afterwards.
void homes__call_deinit(struct homes_call *self);
// Returns true once for each call that has ended.
bool homes__call_take(struct homes_call *self);
// For both, a zero timestamp reads the latest state.
void homes__call_read_progress(struct homes_call *self, struct hlc_ts at);
void homes__call_scan(struct homes_call *self, struct hlc_ts at, struct slice from,
                      struct slice end);
// Returns the result of homes__call_read_progress.
NODISCARD enum status homes__call_row(const struct homes_call *self, struct command_row *out);
// Takes the next row of a scan, with its user key. After the last, *end becomes the user key at
// which the scan stopped short, if it did.
bool homes__scan_next(struct codec_reader *rows, struct command_row *out, struct slice *end);
// Gives the commit an id. One that exceeds a limit ends with INVALID_ARGUMENT.
void homes__call_commit(struct homes_call *self, struct command_commit commit);
// Repeats the call with the same id and priority.
void homes__call_retry(struct homes_call *self);
void homes__call_retain(struct homes_call *self, struct slice user_key,
                        const struct command_retain *order);

// homes_loan.c
void homes__on_borrow(struct homes *self, const struct homes_message *message);
void homes__loan_destroy(struct homes_loan *self);
