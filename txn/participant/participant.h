// SPDX-License-Identifier: Apache-2.0
// participant.h - the replica's side of a request: executes it on this node's replica of one shard,
// for this node's router or for another node's.
// Invariants: an execution is answered once; a copy of a peer's request is processed at most once;
//             a request is executed or refused, never sent on.
// Ownership:  the caller owns a participant_exec, which must not move while it is pending; views in
//             a response live until participant_finish.
// Thread:     confined to the shard loop.
// See:        txn/participant/README.md; tests/unit/txn/participant
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/port/env.h"
#include "dataplane/replica/replica_table.h"
#include "dataplane/shard/shard_map.h"
#include "txn/apply/apply.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_txn.h"
#include "txn/dispatch/dispatch.h"
#include "txn/heat/heat.h"
#include "txn/participant/story.h"
#include "txn/trace/trace.h"
#include "txn/waitroom/waitroom.h"

struct participant;

enum {
    PARTICIPANT_WAITS_MAX = 4096,
    PARTICIPANT_RECOVERY_AFTER_US = 500000,
    PARTICIPANT_PAUSE_NS = 100000000
};

#define PARTICIPANT_IN_DOUBT_TEXT \
    "the leader's clock has not been confirmed by a quorum; see `node skew`"

// A keyspace's limit on the staleness of follower reads.
struct participant_read_age {
    uint64_t max_us;     // 0 = none
    bool is_measurable;  // a majority of the nodes has confirmed this node's clock
};
#define PARTICIPANT_TOO_STALE_TEXT \
    "the replica may be older than the keyspace's maximum read age, and no leader responded"

struct participant_cede {
    uint64_t pause_ns;      // of the first attempt
    struct hlc_ts left_gc;  // the GC threshold of the left neighbor
};

struct participant_config {
    struct node_id self;
    const struct env *env;
    struct hlc_clock *hlc;
    struct replica_table *table;
    struct apply *apply;
    struct dispatch *dispatch;
    const struct shard_map *map;  // for requests that find no replica here
    uint32_t served_max;          // requests of other nodes in flight
    uint64_t attempt_ns;          // as in router_config: such a request waits for half of it
    // A prepared transaction of a shard led here is silent or in a request's way (may be NULL).
    void (*recover)(void *ctx, struct shard_id shard, const struct lock_holder *holder);
    // Validates a split against the catalog (may be NULL), and may set how long prepares are
    // paused. UNAVAILABLE: ask again soon.
    enum status (*may_split)(void *ctx, const struct shard_descriptor *shard, struct shard_id right,
                             uint64_t *out_pause_ns, struct err *err);
    // The same for a merge into the left neighbor. NULL = shards do not merge.
    enum status (*may_cede)(void *ctx, const struct replica *replica, struct participant_cede *out,
                            struct err *err);
    void *ctx;
    uint64_t recovery_after_us;  // 0 = PARTICIPANT_RECOVERY_AFTER_US
    uint32_t waits_max;          // requests in the waiting room; 0 = PARTICIPANT_WAITS_MAX
    struct trace *trace;         // may be NULL
    bool tells_waits;            // a slow response to another node lists its waits
    struct heat *heat;           // may be NULL
    // The point reads of a turn become one job if there are at least this many; 0 = never.
    uint32_t read_offload_min;
    // Returns the limit of the key's keyspace (may be NULL: none has one).
    struct participant_read_age (*read_age)(void *ctx, struct slice key);
    uint64_t memory_mb;  // the node's limit; 0 = none
    // Admits one commit or prepare of a record keyspace, or returns why it must wait. May be NULL
    // if there are no such keyspaces.
    const char *(*may_stamp)(void *ctx, uint32_t keyspace, struct replica_slot *out);
    // Returns why the shard's keyspace may not grow, or NULL after noting a write of that size.
    // May be NULL if there are no quotas.
    const char *(*quota_refusal)(void *ctx, const struct replica *replica, size_t size);
    // Returns the usual round trip to another node, ignoring spikes.
    uint64_t (*round_trip_ns)(void *ctx, struct node_id node);
};

struct participant *participant_create(const struct participant_config *config);
// Call it after router_destroy and before replica_table_destroy: the table's end reports the
// executions that are pending, and the last of them frees the participant.
void participant_destroy(struct participant *self);

enum participant_belief {
    PARTICIPANT_FOLLOWED,
    PARTICIPANT_UNDECIDED,  // other nodes were asked: the clock may be followed in a moment
    PARTICIPANT_REFUSED
};

// What the router knows of other nodes.
struct participant_peers {
    // Moves this node's clock to the peer's, if that is to be followed.
    enum participant_belief (*follow)(void *ctx, struct node_id from, struct hlc_ts hlc);
    // Returns the longest round trip from here to a replica of the shard.
    uint64_t (*farthest_ns)(void *ctx, struct shard_id shard);
    // Returns whether the peer's wall clock was measured to be close to this node's.
    bool (*wall_agrees)(void *ctx, struct node_id node);
    void *ctx;
};
// Must be called before the first request.
void participant_set_peers(struct participant *self, const struct participant_peers *peers);

// Returns to whom the fair pools of gateways and replicas charge a request: usually the keyspace of
// `key`. Resolutions free locks, so they must not queue behind the requests that wait for those.
static inline uint64_t participant_owner(enum command_kind kind, struct slice key,
                                         bool privileged) {
    if (kind == COMMAND_CATALOG || kind == COMMAND_RESOLVE || kind == COMMAND_SPLIT ||
        kind == COMMAND_CEDE || kind == COMMAND_RETAIN) {
        return FAIR_OWNER_SYSTEM;
    }
    if (privileged) { return FAIR_OWNER_ROOT; }
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(key) : 0;
}

struct participant_exec;
struct participant_job;
struct gateway_floor_wait;
struct participant_proposed;
typedef void (*participant_exec_done_fn)(struct participant_exec *exec,
                                         const struct command_response *response);

// How a leader reaches the first shard of a strict keyspace through this node's gateway.
struct participant_ticks {
    // Starts a wait for a floor, which ends with participant_on_floor, never before this returns.
    struct gateway_floor_wait *(*await_floor)(void *ctx, struct participant_exec *exec,
                                              uint32_t keyspace, bool read_index);
    void (*cancel_floor)(struct gateway_floor_wait *wait);
    // Has the timestamp published soon, without waiting and without retries.
    void (*publish)(void *ctx, uint32_t keyspace, struct hlc_ts timestamp);
    // Returns the highest watermark that the node has seen.
    struct hlc_ts (*watermark)(void *ctx, uint32_t keyspace);
    void *ctx;  // NULL = the gateway is gone
};
// Must be called before the first request that has a command_order.
void participant_set_ticks(struct participant *self, const struct participant_ticks *ticks);
// Continues an execution that has waited for a floor. `detail` explains any other status than OK.
void participant_on_floor(struct participant_exec *self, enum status status, struct hlc_ts floor,
                          struct slice detail);

// What a commit does with a client's lock.
struct participant_lock_use {
    enum {
        PARTICIPANT_NO_LOCK,
        PARTICIPANT_ACQUIRES,
        PARTICIPANT_RENEWS,
        PARTICIPANT_RELEASES
    } kind;
    uint32_t ttl_ms;
    bool is_marked;  // by lock_value.h; otherwise it is an older client's lock, or looks like one
    uint64_t hash;   // of the key, if it is marked
};
// Takes a verified commit that has just been opened.
struct participant_lock_use participant_lock_use_of(struct command_commit_reader commit);

// What the answer to a retention order depends on. A proposal may discard the payload.
struct participant_retain {
    enum command_retain_action action;
    uint64_t id;
};

// One request executed on this node's replica. It ends at once, or the table of replicas holds it
// (pending), or it waits for its turn (waiter.room) and is then executed again from the beginning,
// or waits for a floor in the same way, or a job reads its rows.
// The caller sets the first five fields.
struct participant_exec {
    struct participant *participant;
    participant_exec_done_fn done;  // of an execution that did not end at once
    struct story *story;            // of the call, or of the served request; may be NULL
    bool lasting;                   // payload lives as long as this: it is a call of this gateway
    uint64_t owner;                 // see participant_owner
    enum command_kind kind;
    bool alone;                  // PREPARE: the attempt is nowhere else yet
    struct txn_id proposed_txn;  // of a pending commit or prepare
    bool latched;                // what waiter.txn prepares is latched, while it is pending
    struct participant_lock_use lock;
    struct participant_retain retain;
    struct shard_id shard;
    uint64_t epoch;        // of the descriptor that the gateway used
    struct slice payload;  // empty once it is gone: what was answered cannot be executed again
    struct slice entry;    // what goes to the log in its place; empty = the payload
    struct buf kept;       // the payload of a request that waits and is nobody's call
    struct hlc_ts begin;   // the clock when the request came
    uint64_t arrived_ns;
    uint64_t patient_ns;   // it waits until then
    uint64_t deadline_ns;  // of the call, as far as is known here
    bool hasty;            // it waited long enough: the answer is what is known now
    struct command_order order;
    bool is_background;
    uint32_t sized_count;  // the mutations whose sets have been measured
    uint64_t sized_size;   // of those sets
    struct waitroom_waiter waiter;
    struct hlc_ts floor;                    // that this leader has taken; zero = none
    uint64_t floor_term;                    // in which the first shard has taken its own
    struct gateway_floor_wait *floor_wait;  // NULL = it waits for none
    struct hlc_ts unchanged_until;          // see command_bounds
    bool pending;                           // the table of replicas holds proposal or read
    struct participant_proposed *proposed;  // its writes while it is pending; may be NULL
    struct replica_proposal proposal;
    struct command_snapshot snapshot;  // of a read
    struct hlc_ts contact;             // of reads over several shards: this leader's first
    struct hlc_ts uncertain;
    bool met_expired;  // a row had expired by `begin`: the snapshot has to be at least that
    struct hlc_ts gc;  // the shard's GC threshold when the read ran
    struct participant_job *job;
    uint64_t life;  // of the shard when the job began (apply_life)
    struct replica_read read;
    size_t rows_charged;         // while the read waits for its confirmation
    enum command_method method;  // of the read's certificate, if it needs no confirmation
    enum status read_status;     // what the rows say: OK or NOT_FOUND
    struct buf rows;             // answer of a read; memory is lent by the participant's spares
};

// Executes. Returns true when *out is the answer, false when exec->done will be called with it.
NODISCARD bool participant_execute(struct participant_exec *self,
                                   const struct command_request *request,
                                   struct command_response *out);
// Releases an execution's resources once its result has been used. It must not be pending.
void participant_finish(struct participant_exec *self);
// Detaches an execution from its call, whose `payload` and `story` are about to be freed. One that
// is pending still reports to `done`. Returns the rows of one that is not: an answer may lie in
// them, and the caller passes them to participant_recycle when it has used that.
struct buf participant_release(struct participant_exec *self);
void participant_recycle(struct participant *self, struct buf *rows);

// Returns how long a question for an outcome waits for one: time is left to say that there is none.
static inline uint64_t participant_outcome_patience(uint64_t budget) {
    return budget - budget / 4;
}

// Returns for how long after its expiry a follower read may still return a key.
static inline uint64_t participant_expiry_grace_us(const struct command_snapshot *snapshot) {
    enum { GRACE_US = 1000000 };
    return snapshot->staleness_us > GRACE_US ? snapshot->staleness_us : GRACE_US;
}

// Serves a PEER_REQUEST. STATUS_CORRUPT for what does not decode.
NODISCARD enum status participant_on_request(struct participant *self, struct node_id from,
                                             struct slice body);
// Returns when participant_on_time or a turn is wanted next; UINT64_MAX = never.
uint64_t participant_deadline_ns(const struct participant *self);
void participant_on_time(struct participant *self);
// Runs or offloads the queued point reads. Call it before the replica table's turn.
void participant_turn(struct participant *self);
bool participant_wants_turn(const struct participant *self);
// The table heard of a leader. May be called in the middle of a turn of the table.
void participant_on_leader(struct participant *self, struct shard_id shard, struct node_id leader);
// The table applied a SPLIT of the shard: requests that wait there look again.
void participant_on_split(struct participant *self, struct shard_id shard);
// Likewise for an ABSORB. Requests for the right shard are sent to the left one.
void participant_on_absorbed(struct participant *self, struct shard_id left, struct shard_id right);
// Limits the rate of abort records, for a disk that is using up its ballast.
void participant_limit_aborts(struct participant *self, bool is_limited);

struct participant_stats {
    uint64_t served;      // requests of other nodes now
    uint64_t overloaded;  // of those, rejected for lack of space
    uint64_t duplicates;  // copies of requests not processed again
    uint64_t locks_size;  // bytes of prepared transactions and claims
    struct waitroom_stats locks;
};
struct participant_stats participant_stats(const struct participant *self);
// Returns the pool for the bytes of calls that wait: forwarded requests, and the rows of unfinished
// reads, including the gateway's.
struct fair_pool *participant_waiting_pool(struct participant *self);
// Small amounts always pass, since the number of calls bounds them.
static inline bool participant_may_wait(const struct fair_pool *pool, uint64_t owner, size_t size) {
    enum { SMALL_SIZE = 1024 };
    return size <= SMALL_SIZE || fair_pool_admits(pool, owner, size);
}
// Returns the prepared transactions of the shards led here and their waiters, to be listed.
struct waitroom *participant_waitroom(struct participant *self);
// A key that an interactive transaction asked to be left alone. The view lives during the visit.
struct participant_claim_view {
    struct txn_id txn;
    struct hlc_ts begin;
    struct shard_id shard;
    struct slice key;
    uint64_t held_ns;
    uint64_t remaining_ns;  // unless it is renewed
};
// Of the shards led here, in no order; stops when visit returns false.
void participant_each_claim(const struct participant *self,
                            bool (*visit)(void *ctx, const struct participant_claim_view *held),
                            void *ctx);
// Asserts the invariants; O(served_max). For tests and the simulator.
void participant_check(const struct participant *self);
