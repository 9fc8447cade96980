// SPDX-License-Identifier: Apache-2.0
// etcd_kv_internal.h - a KV call in progress. Range, Put and DeleteRange run like a Txn.
// Invariants: steps are in request order, and those of a Txn follow it: comparisons, success,
//             failure. No key is both put and otherwise written in one execution.
// Ownership:  the run owns its steps, keys and rows, and charges them to etcd.memory.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_store.h"
#include "txn/gateway/gateway_claim.h"

enum { ETCD_PAGE_ROWS = 1000 };

enum etcd_step_kind {
    ETCD_STEP_TXN,
    ETCD_STEP_RANGE,
    ETCD_STEP_PUT,
    ETCD_STEP_DELETE,
    // These have no response.
    ETCD_STEP_COMPARE,
    ETCD_STEP_LEASE,      // follows a put: reads its lease
    ETCD_STEP_COMPACTED,  // precedes a range that names a revision: reads the compacted one
};

enum etcd_shape { ETCD_NO_KEYS, ETCD_ONE_KEY, ETCD_MANY_KEYS };

// What a range, or the keys of a write, held. Items of a listing are allocated one by one.
struct etcd_items {
    Etcdpb__KeyValue **items;
    size_t count;
    size_t capacity;
    uint64_t total;  // before the filters and the limit
    bool more;
};

struct etcd_step {
    enum etcd_step_kind kind;
    union {
        const void *any;
        const Etcdpb__TxnRequest *txn;
        const Etcdpb__RangeRequest *range;
        const Etcdpb__PutRequest *put;
        const Etcdpb__DeleteRangeRequest *erase;
        const Etcdpb__Compare *compare;
    } request;
    struct etcd_step *parent;
    struct etcd_step *after;  // a Txn: the first step that is not part of it
    bool is_in_failure;       // of its parent
    enum etcd_shape shape;
    struct command_span span;
    struct etcd_step *cell;  // the first step with the same single key, which holds the row
    // Each attempt starts with these zeroed.
    struct etcd_step_state {
        bool is_active;
        bool has_failed;    // a Txn
        bool writes;        // it is part of the commit
        bool is_validated;  // the commit checks that its keys have not changed
        bool is_reading;
        struct hlc_ts row_at;
        struct etcd_row row;
        struct etcd_items found;
    } state;
    // The response.
    Etcdpb__KeyValue item;
    Etcdpb__KeyValue *item_pointer;
    Etcdpb__ResponseHeader header;
    Etcdpb__ResponseOp wrapper;
    union {
        ProtobufCMessage any;
        Etcdpb__TxnResponse txn;
        Etcdpb__RangeResponse range;
        Etcdpb__PutResponse put;
        Etcdpb__DeleteRangeResponse erase;
    } response;
};

// The scan for the current step.
struct etcd_listing {
    Etcdpb__RangeRequest options;
    struct hlc_ts at;
    bool is_mixed;    // keys that earlier steps wrote come from a second scan, at the commit
    bool is_ordered;  // rows arrive in the order in which they are chosen
    bool is_reverse;
    uint64_t wanted;          // one more than the limit
    uint64_t total_at_limit;  // rows seen up to the last one that is returned
    size_t sort_step;         // each item enters the heap, and then each leaves it
};

struct etcd_run;
typedef void (*etcd_phase_fn)(struct etcd_run *run);

struct etcd_run {
    struct etcd_call *call;
    struct etcd_op op;
    etcd_phase_fn phase;  // continues at `step` after a read
    struct etcd_step *step;
    struct etcd_step *end;
    Etcdpb__ResponseOp **responses;  // a slot per step
    struct etcd_listing listing;
    struct hlc_ts snapshot;
    struct hlc_ts commit;  // zero until the writes are applied
    struct txn_id txn;
    int64_t checked_lease;  // the caller may attach keys to it
    bool has_second_floor;
    bool may_write;
    bool is_serializable;
    bool is_blind;        // this attempt commits conditions instead of reading
    bool reads_few_keys;  // because their values are large
    struct etcd_claims *claims;
    struct etcd_batches *batches;
    struct buf rows;  // of the latest point read
    struct buf *older_rows;
    uint32_t older_count;
    uint32_t older_capacity;
    uint64_t size;     // of this allocation
    uint64_t charged;  // including that
    // For a read that found the pool full.
    struct timer memory_timer;
    bool is_waiting;
    uint64_t estimate;  // what its next attempt reserves
    uint64_t reserved;  // taken from the pool, but not yet part of `charged`
    struct etcd_step steps[];
};

// A function that takes a run and returns false has started an operation or ended the call. Either
// way, its caller must return without using the run.

// etcd_plan.c: validates the request and its permissions. Returns an error, or sets `out_run`.
const struct etcd_error *etcd__plan(struct etcd *etcd, struct etcd_call *call,
                                    enum etcd_step_kind kind, struct etcd_run **out_run);
bool etcd__contains(const struct etcd_step *step, struct slice key);
bool etcd__overlaps(const struct etcd_step *a, const struct etcd_step *b);
bool etcd__permits(const struct etcd_caller *caller, enum etcd_access access,
                   struct command_span span);

// etcd_kv.c
// Starts an attempt at op->ts.
void etcd__on_snapshot(struct etcd_op *op);
void etcd__enter(struct etcd_run *run, etcd_phase_fn phase);
// Continues the phase after the current step.
void etcd__advance(struct etcd_run *run);
// Returns whether the operation succeeded, and handles its failure.
bool etcd__check(struct etcd_run *run);
// Returns how many more bytes the response may take, if other calls leave them.
uint64_t etcd__room(const struct etcd_run *run);
bool etcd__charge(struct etcd_run *run, uint64_t size);
void etcd__release(struct etcd_run *run, uint64_t size);
// Returns whether the current step's cell has its row at `at`. If not, reads it together with those
// of later steps for which `wants` returns that timestamp.
bool etcd__fetch(struct etcd_run *run, struct hlc_ts at,
                 struct hlc_ts (*wants)(const struct etcd_run *run, const struct etcd_step *step));
bool etcd__fail(struct etcd_run *run, const struct etcd_error *error);
void etcd__succeed(struct etcd_run *run);

// etcd_attach.c
bool etcd__may_write_all(const struct etcd_caller *caller);
// The first phase of an attempt.
void etcd__check_leases(struct etcd_run *run);

// etcd_decide.c: chooses the branches, and checks their operations at the snapshot.
void etcd__decide(struct etcd_run *run);

// etcd_write.c
bool etcd__can_write_blindly(const struct etcd_run *run);
void etcd__write(struct etcd_run *run);

// etcd_retry.c
void etcd__retry(struct etcd_run *run);
// Notes a key that the next attempt may have to claim.
void etcd__note_read(struct etcd_run *run, struct slice key);
void etcd__drop_claims(struct etcd_run *run);

// etcd_batches.c: runs a DeleteRange that is too large for one commit.
void etcd__delete_in_batches(struct etcd_run *run);

// etcd_list.c
// Sets state.found of the current step. Returns true, or later calls etcd__advance.
bool etcd__list(struct etcd_run *run, struct hlc_ts at, bool is_mixed);
void etcd__free_items(struct etcd_step *step);

// etcd_answer.c
void etcd__answer(struct etcd_run *run);
// Returns the timestamp at which the response needs the step's keys, or zero.
struct hlc_ts etcd__shown_at(const struct etcd_run *run, const struct etcd_step *step);
void etcd__respond(struct etcd_run *run);

static inline bool etcd__is_historical(const struct etcd_step *step) {
    return step->kind == ETCD_STEP_RANGE && step->request.range->revision > 0;
}

// No other commit lies between this timestamp and the run's own.
static inline struct hlc_ts etcd__before_commit(const struct etcd_run *run) {
    return (struct hlc_ts){run->commit.v - 1};
}
