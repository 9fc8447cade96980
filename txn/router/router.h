// SPDX-License-Identifier: Apache-2.0
// router.h - takes a request for one shard to the replica that can serve it, and tries again inside
// the deadline.
// Invariants: each call ends exactly once, at its deadline at the latest; a commit whose fate is
//             not known at the deadline ends UNKNOWN_OUTCOME, never as a failure; a repeat goes out
//             with the same transaction id; a copy of a request is processed at most once; one bad
//             shard delays nobody else.
// Ownership:  the caller owns struct router_call until done; payload views live until done; views
//             in a result live during done.
// Thread:     confined to the shard loop.
// See:        txn/router/README.md; tests/unit/txn/router
#pragma once

#include "txn/participant/participant.h"

struct router;
struct gateway_ticket;

enum { ROUTER_CALLS_MAX = 1 << 20 };  // largest calls_max: the place in the table is 20 bits of ids

// How a peer's wall clock compares with this node's.
enum router_wall { ROUTER_WALL_NEAR, ROUTER_WALL_UNKNOWN, ROUTER_WALL_OFF };

struct router_config {
    struct node_id self;
    const struct env *env;
    struct hlc_clock *hlc;
    struct replica_table *table;
    struct participant *participant;  // executes what goes to this node
    struct shard_map *map;            // the node's copy; leader hints are noted in it
    uint32_t calls_max;               // capacity of the fair pool of calls in flight
    // An attempt without an answer is repeated elsewhere after this (500 ms), and two round trips.
    uint64_t attempt_ns;
    // The peers that may hold a catalogue replica, for COMMAND_CATALOG when no leader is known;
    // returns their number (<= SHARD_REPLICAS_MAX).
    uint32_t (*catalog_nodes)(void *ctx, struct node_id *out_nodes);
    void *ctx;
    // Nanoseconds that a round trip to a peer takes at most, nearly always; 0 = unknown, and this
    // node (may be NULL: all are next to this one). Time-outs allow for it, and reads that any
    // replica may serve go to a near one.
    uint64_t (*distance)(void *ctx, struct node_id node);
    // May be NULL: all are near. One that is off is followed no further than a clock may lead
    // (router_clock.c).
    enum router_wall (*wall_of)(void *ctx, struct node_id node);
    struct trace *trace;  // may be NULL
    // Tells whether the peer is in this node's region, and that is a read region of the shard (may
    // be NULL: never).
    bool (*is_local_reader)(void *ctx, const struct shard_descriptor *shard, struct node_id node);
};

struct router_result {
    enum status status;
    struct command_certificate certificate;
    struct slice payload;   // outcome, rows or command_txn_answers, see command.h
    struct slice detail;    // text for a human, may be empty
    struct hlc_ts contact;  // as in command_response
    // As in command_response: there are no rows, so the status is ABORTED_RETRY.
    struct hlc_ts uncertain;
    struct command_bounds bounds;
    uint32_t retry_after_ms;  // OVERLOADED: as the leader said; 0 = it named no time
    // The memory of `payload`, or NULL. The callee may take it, and leaves an empty buf then.
    struct buf *rows;
    enum command_barrier barrier;  // what has refused the call
    struct slice gaps;             // what a partial call could not read (gateway_partial.h)
    uint64_t stock_elsewhere;      // CONDITION_FAILED on a stock: the amount that other homes hold
    // Of a refusal by txn/collection, as in the API's ErrorDetail. Each may be NULL, empty or 0.
    const char *reason;
    const char *field;
    struct slice key;  // a full key
    uint64_t limit;
};

// One request of a client. The fields before "private" are the caller's.
// A certificate (method not NONE) says that the status was decided by the shard; without one, the
// request changed nothing, except that UNKNOWN_OUTCOME says that nobody knows.
// TXN_STATUS ends NOT_FOUND with a payload of one byte, 1, while the transaction is prepared here.
// PREPARE and RESOLVE are routed by `key` and may be repeated: certified they end OK with
// command_txn_answers, and UNKNOWN_OUTCOME is silence. A certified ABORTED_RETRY of a commit has
// one of them: what it read has a newer version. (One that met a lock is tried again.)
struct router_call {
    enum command_kind kind;
    // Full key that selects the shard. Ignored for COMMAND_CATALOG, and for COMMAND_SCAN, whose
    // payload says where it starts: a page ends at the border of the shard, with more = true.
    struct slice key;
    // Largest key touched (command_commit_span); may be the excluded end of a range. Empty = key.
    struct slice key_high;
    // Encoded command_commit / command_read / command_scan / id / catalogue command /
    // command_prepare / resolutions / command_versions, checked before (command_*_check).
    struct slice payload;
    // COMMIT over several shards: when its first try began, which decides who waits for whom; zero
    // = now. Not above the clock.
    struct hlc_ts begin;
    uint64_t deadline_ns;  // monotonic
    void (*done)(struct router_call *self, const struct router_result *result);
    struct story *story;  // goes on with what the call waits for; may be NULL
    // The epoch of the shard that the call was cut for; 0 = any will do. The call ends
    // STALE_SHARD_MAP when `key` lies in another epoch, whatever became of its attempts.
    uint64_t epoch;
    // Takes back a call whose keys lie in several shards now. NULL: it ends STALE_SHARD_MAP.
    void (*recut)(void *ctx, struct router_call *self);
    void *recut_ctx;
    bool maybe_applied;  // by an attempt from before it was taken back
    bool holds_claims;   // COMMIT: its transaction has locked keys with for_update
    bool is_only_copy;   // COMMIT: no other call can carry the same commit
    bool privileged;     // it is root's, and may use the reserves of full pools
    bool is_background;  // it is a bulk job's, so no job pauses for it (gateway_bulk.h)
    // RESOLVE that settles, at a gateway: `key` may be unrelated to the transaction.
    bool settles_everywhere;
    // CATALOG: applying it twice may be refused. After an unanswered attempt, the response sets
    // `maybe_applied`, and FAILED_PRECONDITION becomes UNKNOWN_OUTCOME with the refusal's payload.
    bool is_once_only;
    // READ and PIN at a gateway: how long to wait for a shard before reporting its keys as missing
    // (gateway_partial.h); 0 = all shards are required.
    uint32_t partial_ms;
    // At a gateway, in a strict keyspace (gateway_strict.h); ignored elsewhere.
    bool skips_publication;  // the answer does not wait for the mark to cover it
    bool publishes;          // a read that is not strong also publishes what it reveals
    struct hlc_ts floor;     // at least a floor that was taken for this request; zero = take one
    struct command_order order;          // set by the gateway
    uint64_t id;                         // private
    struct gateway_strict_call *strict;  // private to the gateway
    // Private to the gateway: the call's place in the commit queue, or NULL.
    struct gateway_ticket *ticket;
};

static inline uint64_t router_call_owner(const struct router_call *call) {
    return participant_owner(call->kind, call->key, call->privileged);
}

struct router *router_create(const struct router_config *config);
// Ends every call, as router_cancel does. Call it before participant_destroy.
void router_destroy(struct router *self);

// Starts a call; done may be called before this returns, and may start the next.
void router_start(struct router *self, struct router_call *call);
// Ends a call early (client went away): done is called with CANCELLED (UNKNOWN_OUTCOME for a commit
// that may have been applied). The call must not have ended.
void router_cancel(struct router *self, struct router_call *call);
// Takes a PEER_RESPONSE. STATUS_CORRUPT for what does not decode.
NODISCARD enum status router_on_response(struct router *self, struct node_id from,
                                         struct slice body);
// Returns the round trip to a node, as `distance` of the configuration estimates it.
uint64_t router_distance_ns(const struct router *self, struct node_id node);
// When router_on_time is wanted next; UINT64_MAX = never.
uint64_t router_deadline_ns(const struct router *self);
void router_on_time(struct router *self);
// The table heard of a leader: calls waiting for that shard, or for the answer of another node that
// led it, go out at the next router_on_time, which is due at once. May be called in the middle of
// a turn of the table.
void router_on_leader(struct router *self, struct shard_id shard, struct node_id leader,
                      uint64_t term);
// The shard has merged into its neighbor: calls that back off for it retry at once.
void router_on_absorbed(struct router *self, struct shard_id shard);

struct router_stats {
    uint64_t calls;         // started
    uint64_t served_local;  // attempts executed on this node's own replica
    uint64_t forwarded;     // attempts sent to another node
    uint64_t retries;       // attempts after a call's first
    uint64_t overloaded;    // calls refused for want of room
    uint64_t clock_ahead;   // messages whose clock was not adopted
    uint64_t in_flight;     // calls now
};
struct router_stats router_stats(const struct router *self);
struct replica_table *router_table(const struct router *self);
// See participant_waiting_pool.
struct fair_pool *router_waiting_pool(const struct router *self);
// Asserts the invariants of the tables; O(calls_max). For tests and the simulator.
void router_check(const struct router *self);
