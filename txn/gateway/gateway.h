// SPDX-License-Identifier: Apache-2.0
// gateway.h - what a client asks of any number of shards: one shard goes to the router as it is;
// several become a transaction or a read at one snapshot. Also resolves what others left behind.
// Invariants: each call ends exactly once, at its deadline at the latest; a commit is told
//             committed, aborted, or UNKNOWN_OUTCOME, and the first two never wrongly; a decision
//             that was found reaches every participant, with retries, also after the client was
//             told; bounded numbers of transactions and recoveries.
// Ownership:  as router.h: the caller owns its router_call until done.
// Thread:     the shard loop.
// See:        docs/internals/protocols/transactions.md; txn/gateway/README.md;
//             tests/unit/txn/gateway
#pragma once

#include "dataplane/shard/shard_home.h"
#include "txn/coordinator/coordinator.h"
#include "txn/lock/lock_table.h"
#include "txn/router/router.h"
#include "txn/trace/trace.h"

struct gateway;
struct gateway_txn;

enum { GATEWAY_TEXT_SIZE = 400 };

// Whether this node takes part in what clocks order.
enum gateway_verdict {
    GATEWAY_GO,
    GATEWAY_WAIT,       // not known yet
    GATEWAY_TURN_AWAY,  // its clock is wrong
};

// A request for another home's rights to a stock.
struct gateway_loan {
    struct slice key;  // in the borrower's home
    uint32_t lender;   // a keyspace
    int64_t needed;
    int64_t received;  // from that lender so far
};

struct gateway_config {
    struct node_id self;
    const struct env *env;
    struct hlc_clock *hlc;
    struct router *router;
    struct shard_map *map;
    uint32_t txns_max;        // coordinated at once, and as many reads; beyond: OVERLOADED
    uint32_t recoveries_max;  // at once; beyond: asked again later
    // Whether commits and strong reads may start here; if not now, `out_text` says why and whom to
    // ask (may be NULL: always). What any replica can serve is served.
    enum gateway_verdict (*may_coordinate)(void *ctx, char out_text[GATEWAY_TEXT_SIZE]);
    // Returns the retention of the key's keyspace; 0 = it keeps all (may be NULL: all do).
    uint64_t (*retention_us)(void *ctx, struct slice key);
    // Returns whether this node hears no quorum of the shard (may be NULL: it always does).
    bool (*is_partitioned)(void *ctx, struct shard_id shard);
    // As in participant_config.
    struct participant_read_age (*read_age)(void *ctx, struct slice key);
    void *ctx;
    struct trace *trace;  // may be NULL
    uint32_t queue_max;   // commits that the commit queue tracks; any more bypass it
    // Returns the homes of a home's keyspace. Both callbacks may be NULL if there are no homes.
    struct shard_homes (*homes_of)(void *ctx, uint32_t keyspace);
    // Sends the request, and returns the round trip to the lender; 0 = it is unreachable.
    uint64_t (*borrow)(void *ctx, const struct gateway_loan *loan);
    struct participant *participant;  // its leaders share this gateway's ticks (may be NULL)
    // Returns the usual round trip to a node (may be NULL: all are near).
    uint64_t (*round_trip_ns)(void *ctx, struct node_id node);
};

struct gateway *gateway_create(const struct gateway_config *config);
// Ends every call as gateway_cancel does. Before router_destroy.
void gateway_destroy(struct gateway *self);

// Takes what router_start takes: COMMIT, READ, SCAN, TXN_STATUS, CATALOG, and a RESOLVE that
// settles one id: the other shards of the keyspace are asked before, and with `settles_everywhere`
// they abort the id too. A commit's key and
// key_high span its keys; so do a read's. Results of commits over several shards: payload is the
// command_outcome, the certificate is that of the home (method LOG) with timestamp = c.
void gateway_start(struct gateway *self, struct router_call *call);
// As router_cancel. A transaction that may have been prepared is still brought to an end.
void gateway_cancel(struct gateway *self, struct router_call *call);

// A participant on this node found a prepared transaction that is silent or in somebody's way.
// Takes what it needs of the holder; repeated calls for one attempt are one recovery.
void gateway_recover(struct gateway *self, struct shard_id shard, const struct lock_holder *holder);
// A shard has a committed record that never got its FORGET. Sends it, unless a participant may
// still be prepared or too many such records are waiting.
void gateway_forget(struct gateway *self, struct shard_id shard, struct txn_id txn,
                    struct txn_attempt attempt, struct hlc_ts commit);
// Tells all shards of this shard's keyspace up to which timestamp every commit is resolved.
void gateway_raise_watermark(struct gateway *self, struct shard_id shard);

// Return a shard in this node's map, or NULL.
const struct shard_descriptor *gateway_shard_by_id(const struct gateway *self, struct shard_id id);
const struct shard_descriptor *gateway_shard_of(const struct gateway *self, struct slice key);
// Returns whether this node hears no quorum of the shard.
bool gateway_is_partitioned(const struct gateway *self, struct shard_id shard);

uint64_t gateway_deadline_ns(const struct gateway *self);
void gateway_on_time(struct gateway *self);
// Hands the router what gathered since: resolutions, one entry per shard. Called in each turn, so
// that what a turn's answers decide goes out with it. False when nothing had gathered.
bool gateway_turn(struct gateway *self);

struct gateway_stats {
    uint64_t one_phase;  // commits that went to one shard as they were
    uint64_t two_phase;
    uint64_t committed;  // of two_phase, as told
    uint64_t aborted;
    uint64_t unknown;
    uint64_t attempts;     // beyond the first of a call
    uint64_t recovered;    // outcomes found for transactions of others
    uint64_t reads_many;   // reads over several shards
    uint64_t read_rounds;  // beyond the first
    uint64_t resolutions;  // sent
    uint64_t batches;      // entries in which they went
    uint64_t left;         // to recovery: not all participants had answered the decision in time
    uint64_t overloaded;
    uint64_t turned_away;  // by may_coordinate
    uint64_t held;         // calls that wait for it, now
    uint64_t in_flight;    // transactions and reads now, those already told included
    uint64_t recovering;   // now
    uint64_t queued;       // commits that wait in the commit queue, now
};
struct gateway_stats gateway_stats(const struct gateway *self);

// A transaction over several shards that is driven here, to be listed.
struct gateway_view {
    struct txn_id txn;
    struct txn_attempt attempt;
    struct hlc_ts begin;
    bool recovering;
    bool told;     // or nobody's call
    bool waiting;  // the attempt is over, the next begins soon; phase and states say how it ended
    enum coordinator_phase phase;
    uint32_t attempts;
    uint32_t participant_count;
    const struct coordinator_participant *participants;  // the gateway's; the home first
    const struct gateway_txn *txn_private;
};
// The anchor of a participant; empty while it waits for the next attempt.
struct slice gateway_view_anchor(const struct gateway_view *view, uint32_t i);
// Those that have begun an attempt, in no order; stops when visit returns false. visit must change
// nothing.
void gateway_each(const struct gateway *self,
                  bool (*visit)(void *ctx, const struct gateway_view *view), void *ctx);

// A commit that waits in the commit queue.
struct gateway_queued {
    struct txn_id txn;
    struct txn_id holder;  // the commit ahead of it
    struct slice key;      // that both use
    struct shard_id shard;
    uint64_t since_ns;
};
// Oldest first; stops when visit returns false. visit must change nothing.
void gateway_each_queued(const struct gateway *self,
                         bool (*visit)(void *ctx, const struct gateway_queued *queued), void *ctx);

void gateway_check(const struct gateway *self);
