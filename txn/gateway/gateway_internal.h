// SPDX-License-Identifier: Apache-2.0
// gateway_internal.h - transactions, reads and batches of resolutions of a gateway.
// Invariants: the router is called from gateway_start, gateway_on_time and gateway_turn alone, for
//             its answers may come in the middle of a turn of the table of replicas;
//             an object is freed only when no call of the router points to it;
//             what a batch answers is found by place and generation: it may be gone.
// Ownership:  the gateway owns everything.
// Thread:     the shard loop.
// See:        txn/gateway/gateway.h
#pragma once

#include "dataplane/base/timers.h"
#include "txn/coordinator/coordinator.h"
#include "txn/gateway/gateway_keys.h"
#include "txn/gateway/gateway_rate.h"
#include "txn/gateway/gateway_split.h"
#include "txn/gateway/gateway_strict_internal.h"

enum {
    GATEWAY_BUCKETS = 1024,
    GATEWAY_KEPT_SIZE_MAX = 1 << 12,  // per buffer of an object without a call
    GATEWAY_READ_ROUNDS_MAX = 16,
    GATEWAY_KEY_TEXT_SIZE = 120,
    GATEWAY_NO_PLACE = COMMAND_OPS_MAX,  // of an operation in a request
};
#define GATEWAY_PREPARES_SIZE_MAX (UINT64_C(64) << 20)   // of one transaction
#define GATEWAY_LINGER_NS         UINT64_C(10000000000)  // then a decision is left to recovery
#define GATEWAY_RESOLVE_NS        UINT64_C(2000000000)   // until a batch counts as silent

// --- Transactions, and recoveries of those of others: gateway_txn.c ---

struct gateway_member {
    struct router_call call;  // PREPARE
    struct story story;
    struct gateway_txn *txn;
    bool calling;
    enum coordinator_send batched;  // in a batch, or sent with one
    uint64_t epoch;                 // of the shard that the part was cut for
    struct slice anchor;            // in txn->anchors
    struct slice prepare;           // in txn->prepares
    uint64_t at_ns;                 // nothing is sent before
    uint32_t waits;
};

enum gateway_txn_state {
    GATEWAY_TXN_FREE,
    GATEWAY_TXN_WAITING,  // for the next attempt, or for the map
    GATEWAY_TXN_RUNNING,  // the coordinator decides
};

struct gateway_txn {
    struct gateway *gateway;
    uint32_t place;
    uint64_t generation;  // changes with each attempt
    enum gateway_txn_state state;
    bool recovering;
    bool driving;
    bool again;  // while driving: something changed
    struct heap_node timer;
    struct gateway_txn *next;       // free list
    struct gateway_txn *next_same;  // bucket

    struct router_call *call;  // NULL: told, or a recovery
    uint64_t started_ns;       // of the call
    uint64_t deadline_ns;      // of the call
    uint64_t linger_ns;        // end of the object once there is no call
    uint64_t retry_at_ns;      // WAITING
    uint32_t waits;
    uint32_t attempts;

    struct txn_id txn;
    struct txn_attempt attempt;
    struct hlc_ts begin;
    struct hlc_ts first_attempt;  // when it began here; `begin` may be the client's
    uint64_t request_hash;
    uint64_t user;  // as in command_outcome
    uint64_t sent_hash;
    bool relays;  // see command_prepare
    struct command_completion completion;
    struct coordinator coordinator;
    struct coordinator_participant *participants;
    struct gateway_member *members;
    uint32_t member_capacity;
    struct buf anchors;
    struct buf prepares;
    struct buf condition_parts;       // a byte for each condition of the request
    struct buf why_key;               // where the latest refusal was; kept from attempt to attempt
    uint32_t why_place;               // of the merge whose bound does not hold
    bool why_is_merge;                // why_key is that of a rejected merge
    bool begins_alone;                // the next attempt begins there, and nowhere else
    bool begins_at_full;              // this attempt prepares on a full shard first
    struct command_certificate home;  // of the home's last answer, or of any when it gave none
    enum status refusal;              // a prepare was refused by this without a certificate
    uint32_t retry_after_ms;          // of that refusal
    enum command_barrier barrier;     // of that refusal
    char text[GATEWAY_TEXT_SIZE];     // and this detail
    uint64_t owner;                   // in the pools
    struct command_order order;       // of the call, for its prepares
};

// Takes over the call, which touches several shards, or of which the map knows too little.
void gateway__txn_start(struct gateway *self, struct router_call *call);
struct gateway_txn *gateway__txn_of_call(const struct gateway *self,
                                         const struct router_call *call);
void gateway__txn_cancel(struct gateway_txn *txn);
// Free, with an empty coordinator; NULL when there are too many.
struct gateway_txn *gateway__txn_take(struct gateway *self, bool recovering, uint64_t owner);
// Forgets what it had; no call of the router may point to it.
void gateway__txn_release(struct gateway_txn *txn);
struct gateway_txn *gateway__txn_find(const struct gateway *self, struct txn_id id,
                                      struct txn_attempt attempt);
// RUNNING with `count` members that have neither anchors nor prepares yet.
void gateway__txn_begin(struct gateway_txn *txn, uint32_t count);
// Acts on what the coordinator wants.
void gateway__txn_drive(struct gateway_txn *txn);
void gateway__txn_on_timer(struct gateway_txn *txn);
// A resolution was answered; NULL: silence.
void gateway__txn_on_resolved(struct gateway_txn *txn, uint32_t member, enum coordinator_send sent,
                              const struct command_txn_answer *answer,
                              const struct command_certificate *certificate);
// Ends all that is left, at the end of the gateway; and its memory.
void gateway__txn_close(struct gateway_txn *txn);
void gateway__txn_free(struct gateway_txn *txn);
void gateway__txn_check(const struct gateway_txn *txn);

// --- What the trace tells: gateway_trace.c ---

void gateway__trace(const struct gateway_txn *txn, struct trace_event event);
void gateway__trace_sent(const struct gateway_txn *txn, uint32_t member,
                         enum coordinator_send send);
void gateway__trace_answer(const struct gateway_txn *txn, enum coordinator_send sent,
                           const struct command_txn_answer *answer, struct shard_id shard);
// After an answer: whether it decided.
void gateway__trace_decided(const struct gateway_txn *txn, enum coordinator_phase before);

// --- What the client is told: gateway_tell.c ---

// The coordinator may tell. False when another attempt may follow instead.
bool gateway__tell_result(struct gateway_txn *txn);
// Another attempt could follow, but there is no time left for it.
void gateway__tell_conflict(struct gateway_txn *txn);
// The time is up, or the client gone (`otherwise`), with nothing known.
void gateway__tell_open(struct gateway_txn *txn, enum status otherwise);
void gateway__tell_refused(struct gateway_txn *txn, enum status st, const char *text);
// Rejects a queued commit whose read `set->stale` was overwritten.
void gateway__tell_stale(struct gateway *self, struct router_call *call,
                         const struct gateway_key_set *set, bool is_one_phase);
// A key as a human reads it.
void gateway__key_text(struct slice key, char out[GATEWAY_KEY_TEXT_SIZE]);

// --- Resolutions, gathered by shard: gateway_batch.c ---

struct gateway_ref {
    struct txn_id txn;
    uint32_t place;
    uint32_t member;
    uint64_t generation;
    enum coordinator_send sent;
};

struct gateway_batch {
    struct router_call call;
    struct gateway *gateway;
    struct shard_id shard;
    uint64_t epoch;
    struct heap_node timer;      // while it gathers
    struct gateway_batch *next;  // free list, or bucket of those that gather
    struct gateway_batch *sent_next;
    struct gateway_batch **sent_link;  // in the list of those sent; NULL = not sent
    struct buf key;
    struct buf items;  // encoded resolutions
    struct buf payload;
    struct gateway_ref *refs;
    uint32_t count;
    uint32_t capacity;
};

// Adds what `member` of the transaction is to be sent; false when no shard is known for it.
bool gateway__batch_add(struct gateway_txn *txn, uint32_t member, enum coordinator_send send);
bool gateway__batch_flush(struct gateway *self, uint64_t now_ns);
uint64_t gateway__batch_deadline(const struct gateway *self);
void gateway__batch_close_all(struct gateway *self);

// --- Reads over several shards: gateway_read.c ---

enum gateway_read_round {
    GATEWAY_READ_SPLIT,     // waits for the map, or to begin
    GATEWAY_READ_ROWS,      // at r
    GATEWAY_READ_VALIDATE,  // are they still the newest?
    GATEWAY_READ_CLOSED,    // how far is everybody? Rows too, each at its own snapshot
    GATEWAY_READ_SETTLE,    // each leader waits for what is prepared in its part of a range
    GATEWAY_READ_CLOCKS,    // and then tells its clock
};

struct gateway_read;

struct gateway_read_part {
    struct router_call call;
    struct story story;
    struct gateway_read *read;
    bool calling;
    bool has_rows;  // this round wants no more of it
    struct shard_id shard;
    uint64_t epoch;
    uint32_t key_count;
    uint32_t key_at;                // first of its keys, grouped by part
    struct buf request;             // of this round
    struct buf rows;                // of a range: the command_scan of what is left of it
    struct codec_reader rows_left;  // while rows are put together
    struct hlc_ts contact;
    struct command_certificate certificate;
    struct command_bounds bounds;
    uint32_t failure;    // its place in the read's failures, plus 1; 0 = none
    uint32_t lock_us;    // of its story, when the request began
    bool has_full_page;  // of a count: its latest request left rows over
};

// What differs between reads of keys and reads of a range.
struct gateway_read_shape {
    // The snapshot is chosen before any row is read, and never raised: rows may be many.
    bool pins;
    // Sets the snapshot that was asked for, and makes the parts. UNAVAILABLE: the map has a gap.
    enum status (*split)(struct gateway_read *read);
    // Writes the next request of a part, and sets kind and key of its call.
    void (*encode)(struct gateway_read_part *part, const struct command_snapshot *snapshot,
                   struct codec_writer *w);
    // Takes the answer to it; clears has_rows when another request has to follow.
    enum status (*take)(struct gateway_read_part *part, struct slice payload);
    // Writes the answer to the whole read.
    enum status (*join)(struct gateway_read *read, struct codec_writer *w);
    // Returns whether a row that the part shows at the read's snapshot may expire by that time.
    bool (*may_expire_by)(const struct gateway_read_part *part, struct hlc_ts time);
    // Writes the gap of a part that has failed.
    void (*put_gap)(const struct gateway_read_part *part, struct codec_writer *w);
};
extern const struct gateway_read_shape gateway__read_keys;
extern const struct gateway_read_shape gateway__read_range;
// Divides the long parts of a count, until that many are unfinished. No request may be under way.
NODISCARD enum status gateway__read_divide(struct gateway_read *read, uint32_t count_max);

struct gateway_read {
    const struct gateway_read_shape *shape;
    struct gateway *gateway;
    uint32_t place;
    struct heap_node timer;
    struct timer next_turn;     // set while the round has yielded
    struct gateway_read *next;  // free list
    struct router_call *call;   // NULL = free
    uint64_t generation;        // changes when a call ends
    enum gateway_read_round round;
    struct command_snapshot snapshot;  // as asked
    struct hlc_ts r;
    struct hlc_ts raise;  // largest uncertain of this round
    bool changed;         // the validation met another version
    bool stale;           // a shard has been split: the read is cut anew after this round
    struct hlc_ts floor;  // for shards that can still close it; see keep_within_retention
    bool made_strong;     // a shard did not have the snapshot that this gateway chose
    bool skips_expired;   // it began again, because its snapshot would have shown expired keys
    bool starting;        // the round is not complete until all have been asked
    uint32_t rounds;
    uint32_t waits;
    uint64_t due_ns;  // when the round begins; UINT64_MAX = it is under way
    uint32_t key_count;
    uint16_t key_parts[COMMAND_READ_KEYS_MAX];
    struct slice *keys;  // grouped by part
    uint64_t sum;        // of a range: what its pages came to
    uint32_t part_count;
    uint32_t calling;  // parts that have not answered
    struct gateway_read_part *parts;
    uint32_t part_capacity;
    // Partial reads only.
    struct gateway_failure *failures;
    uint32_t failure_count;
    uint32_t failure_capacity;
    uint64_t map_until_ns;  // then holes in the map become gaps
    bool has_gaps;          // set for `join`
    uint64_t owner;         // in the pools
    size_t charged;         // in row_pool
};

struct gateway_read_part *gateway__read_add_part(struct gateway_read *read,
                                                 const struct shard_descriptor *shard);
void gateway__read_start(struct gateway *self, struct router_call *call);
struct gateway_read *gateway__read_of_call(const struct gateway *self,
                                           const struct router_call *call);
void gateway__read_cancel(struct gateway_read *read, enum status st);
void gateway__read_on_timer(struct gateway_read *read);
void gateway__read_close(struct gateway_read *read);
void gateway__read_free(struct gateway_read *read);
void gateway__read_check(const struct gateway_read *read);

// --- Calls that wait for a verdict about the clock: gateway_admit.c ---

struct gateway_admit {
    struct router_call **calls;  // [first, end): in order of arrival
    uint32_t first;
    uint32_t end;
    uint32_t capacity;
    uint64_t deadline_ns;  // not after the first of theirs; UINT64_MAX = none
};

// False when too many wait.
bool gateway__admit_add(struct gateway *self, struct router_call *call);
// False when it does not wait here.
bool gateway__admit_remove(struct gateway *self, const struct router_call *call);
// Starts them all, once there is a verdict; whether there was one.
bool gateway__admit_turn(struct gateway *self);
void gateway__admit_on_time(struct gateway *self, uint64_t now_ns);
void gateway__admit_close(struct gateway *self);

// --- The commit queue: gateway_queue.c ---

struct gateway_queue {
    struct heap timers;
    struct timer wake;               // rechecks the waiters
    struct gateway_ticket *waiters;  // in order of arrival
    uint32_t ticket_count;
    uint64_t penalty;  // for recent stale reads that were not retried in time
    struct gateway_ticket *by_id[GATEWAY_BUCKETS];
    struct gateway_keys keys;
};

void gateway__queue_init(struct gateway *self);
// Returns true if the commit has to wait; the queue then restarts or ends it. Either way, the queue
// may replace the call's `done` until the call ends.
bool gateway__queue_enter(struct gateway *self, struct router_call *call, bool is_one_phase);
// Returns the commit's age for wait-die; zero = now.
struct hlc_ts gateway__queue_begin(const struct router_call *call);
// Releases the keys that are reserved for a retry of the transaction, if any.
void gateway__queue_forfeit(struct gateway *self, struct txn_id txn);
void gateway__queue_close(struct gateway *self);

// --- Keys claimed for interactive transactions: gateway_claim.c ---

void gateway__claims_on_time(struct gateway *self, uint64_t now_ns);
// Releases the claims of a committing transaction, if it has any.
void gateway__claims_release(struct gateway *self, struct txn_id txn);

// --- Ids that are to be settled: gateway_settle.c ---

void gateway__settle_start(struct gateway *self, struct router_call *call);
void gateway__settle_cancel(struct gateway *self, const struct router_call *call);
void gateway__settle_close(struct gateway *self);

// --- All of it ---

// A shard that is known to have a cutoff.
enum { GATEWAY_GUARDS = 256 };
struct gateway_guard {
    struct shard_id shard;
    uint64_t epoch;
    uint64_t until_ns;
};

struct gateway {
    struct gateway_config config;
    struct gateway_split split;
    uint64_t cutoff_lead_us;  // 0 = COMMAND_CUTOFF_LEAD_US
    struct heap txn_timers;
    struct gateway_txn **txns;  // txns_max + recoveries_max, made when first needed
    uint32_t txn_count;         // made
    struct fair_pool txn_pool;
    uint32_t recoveries_used;
    struct gateway_txn *txns_free;
    struct gateway_txn *buckets[GATEWAY_BUCKETS];
    struct heap read_timers;
    struct heap yielded_reads;    // timers that gateway_turn does not fire
    struct gateway_read **reads;  // txns_max
    uint32_t read_count;
    struct fair_pool read_pool;
    struct fair_pool *row_pool;  // for the bytes that reads have gathered
    struct gateway_read *reads_free;
    struct heap batch_timers;
    struct heap claim_timers;
    struct gateway_batch *open[GATEWAY_BUCKETS];
    struct gateway_batch *batches_free;
    struct gateway_batch *batches_sent;
    struct gateway_admit admit;
    struct gateway_settling *settling;
    struct gateway_raising *raising;
    struct gateway_guard guards[GATEWAY_GUARDS];  // by shard id
    struct gateway_sale *sales;
    struct gateway_forget *forget;  // NULL = no record is waiting
    struct gateway_full_shard *full_shards;
    struct buf scratch;  // a command being encoded
    struct buf told;     // payload of a result
    bool may_start;      // the router may be called: this is no callback of it
    bool closing;
    struct gateway_stats stats;
    struct gateway_queue queue;
    struct gateway_rate rate;
    struct gateway_strict strict;
};

// Calls that the gateway itself holds: which one, in the id that is private to whoever holds it.
#define GATEWAY_ID_TXN    (UINT64_C(1) << 63)
#define GATEWAY_ID_READ   (UINT64_C(1) << 62)
#define GATEWAY_ID_ADMIT  (UINT64_C(1) << 61)
#define GATEWAY_ID_SETTLE (UINT64_C(1) << 60)
#define GATEWAY_ID_QUEUE  (UINT64_C(1) << 59)
#define GATEWAY_ID_SALE   (UINT64_C(1) << 58)
#define GATEWAY_ID_CUTOFF (UINT64_C(1) << 56)

// gateway_home.c: checks and starts a commit in a home.
void gateway__home_start(struct gateway *self, struct router_call *call);
uint16_t gateway__frozen_homes(const struct gateway *self, struct slice key);  // as in shard_homes
// gateway_cutoff.c: calls that raise cutoffs.
#define GATEWAY_COLLECTIONS_TEXT \
    "collections require cluster version 14: run `lightcone cluster upgrade`"
void gateway__raising_cancel(struct gateway *self, const struct router_call *call);
void gateway__raising_close(struct gateway *self);
// gateway_batch.c: returns the place in the request of the condition that has ended the attempt.
uint32_t gateway__condition_place(const struct gateway_txn *txn);
// gateway_stock.c: commits that change stocks.
void gateway__sale_start(struct gateway *self, struct router_call *call);
void gateway__sale_cancel(struct gateway *self, struct router_call *call);
void gateway__sales_close(struct gateway *self);

static inline uint64_t gateway__now(const struct gateway *self) {
    return env_now(self->config.env);
}
static inline struct hlc_ts gateway__clock(struct gateway *self) {
    return hlc_now(self->config.hlc, env_wall_us(self->config.env));
}
// 2 ms to 100 ms, as the router waits.
uint64_t gateway__backoff_ns(struct gateway *self, uint32_t waits);
// Starts a call that may have been with the router before.
void gateway__start(struct gateway *self, struct router_call *call);
// False for certain when all keys lie on one shard that the map knows.
bool gateway__may_be_many(const struct gateway *self, const struct router_call *call);
void gateway__end_call(struct router_call *call, enum status st, const char *text);
void gateway__buf_trim(struct buf *buf);
