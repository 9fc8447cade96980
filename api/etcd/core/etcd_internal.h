// SPDX-License-Identifier: Apache-2.0
// etcd_internal.h - the state and helpers of the KV, Watch, Lease and Lock services.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_layout.h"
#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"
#include "txn/gateway/gateway_claim.h"
#include "txn/gateway/gateway_strict.h"
#include "txn/watch/watch.h"

// --- A KV call in progress. Range, Put and DeleteRange run like a Txn.
// Invariants: steps are in request order, and those of a Txn follow it: comparisons, success,
//             failure. No key is both put and otherwise written in one execution.
// Ownership:  the run owns its steps, keys and rows, and charges them to etcd.memory.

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
    struct timer quorum_timer;  // checks whether a slow serializable read should fall back
    bool is_blind;              // this attempt commits conditions instead of reading
    bool reads_few_keys;        // because their values are large
    struct etcd_claims *claims;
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

// etcd_list.c
// Sets state.found of the current step. Returns true, or later calls etcd__advance.
bool etcd__list(struct etcd_run *run, struct hlc_ts at, bool is_mixed);
void etcd__free_items(struct etcd_step *step);

// etcd_response.c
void etcd__build_response(struct etcd_run *run);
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

// --- How many keys remain after the pages that were served last. Every page reports that number,
// and counting it each time would make a listing quadratic.
// Invariants: the keys of a revision never change, so no entry becomes wrong. At most 256 entries
//             of two keys each are kept, which is about 2 MiB.
// Ownership:  a listing takes its entry out, frees it with mem_free, and adds the next one.

struct etcd_count {
    int64_t revision;
    struct command_span range;
    uint64_t count;
    bool has_start;  // range.start is one of the keys
    struct etcd_count *next;
};

// Copies the entry, and may drop the oldest.
void etcd_counts_add(struct etcd *self, const struct etcd_count *entry);
// Removes the smallest entry that contains the range and shares a bound with it; NULL = none.
struct etcd_count *etcd_counts_steal(struct etcd *self, int64_t revision,
                                     struct command_span range);
void etcd_counts_clear(struct etcd *self);

// --- A position in the events of a range, with a queue of the events that follow it.
// Invariants: events come once, ordered by timestamp and key, and are published. The queue is only
//             a cache: it is dropped if its consumer is slow, and fetched again.
// Ownership:  the caller owns the struct, which must not move. Events last until the caller
//             consumes them, or returns to the loop.

// A batch exceeds this only to keep an event whole or, without fragments, a revision.
enum { ETCD_BATCH_SIZE = 1 << 20 };

// Shared by all the queues that hold it.
struct etcd_event {
    uint32_t refs;
    size_t size;          // in memory, which is more than in a message
    struct etcd_row now;  // a deletion is not found, but has a key, ts and mod_revision
    struct etcd_row old;
    uint8_t data[];
};

struct etcd_cursor_options {
    bool skips_puts;
    bool skips_deletions;
    bool old_values;
    bool fragments;  // a batch may end inside a large revision
    // Reports that a batch, progress or the end may be there. Must not call a cursor.
    void (*wake)(void *ctx);
    void *ctx;
};

struct etcd_cursor {
    struct etcd_cursor_options options;  // the caller's, until it starts
    // Read-only.
    struct bytes *start;
    struct bytes *end;
    struct etcd_event **events;
    uint32_t count;
    // Nonzero once it has ended because events are missing: the revision to start again from.
    int64_t compact_revision;
    bool is_oversized;  // it has ended at a revision that does not fit in memory
    // Private.
    struct etcd_watches *hub;
    struct etcd_source *source;  // NULL = detached
    uint32_t keyspace;
    uint64_t owner;
    struct hlc_ts after;      // with after_key: the position up to which events are consumed
    struct bytes *after_key;  // NULL = the whole timestamp
    uint32_t capacity;
    size_t size;            // of the queue
    size_t revision_size;   // of its newest revision
    uint64_t offered_ns;    // since when a batch has waited for the consumer; 0 = none does
    struct hlc_ts awaited;  // it is in the source's `waiting` list until this is resolved
    struct etcd_cursor *prev;
    struct etcd_cursor *next;
};

// The first `count` events of a queue.
struct etcd_batch {
    uint32_t count;
    size_t size;
    bool is_fragment;  // more events of its last revision follow
};

// Takes full keys of clients; an empty `end` means `start` alone. The range may be empty. Returns
// false if the owner has too many cursors, but initializes the cursor either way.
bool etcd_cursor_init(struct etcd_cursor *self, struct etcd *etcd, uint64_t owner,
                      struct slice start, struct slice end);
void etcd_cursor_deinit(struct etcd_cursor *self);
// Sets the position, which may be in the future.
void etcd_cursor_start(struct etcd_cursor *self, struct hlc_ts after);
// Makes sure that the queue is being filled. Call it after each wake, once there is room for
// events. Returns false if too many cursors are catching up: call it again later.
bool etcd_cursor_attach(struct etcd_cursor *self);
// Returns the next batch of events at or below `limit`, which may be empty.
struct etcd_batch etcd_cursor_peek(const struct etcd_cursor *self, struct hlc_ts limit);
void etcd_cursor_consume(struct etcd_cursor *self, struct etcd_batch batch);
// Returns the timestamp up to which all events are consumed.
struct hlc_ts etcd_cursor_resolved(const struct etcd_cursor *self);
// Wakes the cursor once it has all events up to a published timestamp.
void etcd_cursor_demand(struct etcd_cursor *self, struct hlc_ts timestamp);
// Whether a shard that it needs has been unavailable for seconds.
bool etcd_cursor_is_stalled(const struct etcd_cursor *self);

// --- An engine watch that fills the queues of the cursors attached to it.
// Invariants: a source covers the ranges of its cursors. Each of them has consumed or queued all
//             its events up to the source's `resolved`.
// Ownership:  the hub owns its sources, and exists as long as any cursor does.

struct etcd_source {
    struct etcd_watches *hub;
    struct bytes *start;
    struct bytes *end;
    uint32_t keyspace;
    struct watch *watch;           // NULL while it waits for a restore to end
    struct timer pause;            // it does no work while this is set
    struct hlc_ts taken;           // the timestamp of its last change, or its origin
    struct hlc_ts resolved;        // published
    struct hlc_ts goal;            // it has caught up once this is resolved
    bool is_live;                  // it has caught up, so others may hand their cursors to it
    struct etcd_cursor **cursors;  // sorted by start
    uint32_t count;
    uint32_t capacity;
    struct slice *block_ends;  // the highest end in each block of cursors
    bool has_block_ends;
    struct etcd_cursor *waiting;
    struct timer timer;
    struct etcd_source *prev;
    struct etcd_source *next;
};

// The hub: what the cursors of a node share.
struct etcd_watches {
    struct etcd *etcd;
    struct fair_pool cursors;  // bytes, without their queues
    struct etcd_source *sources;
    uint32_t source_count;
    uint32_t live_count;
    size_t queued_size;
    // While the queues are full, only this source takes changes, up to that timestamp.
    struct etcd_source *favored;
    struct hlc_ts favored_until;
    struct timer sweep;
    struct gateway_tick floor;
};

static inline bool etcd__queues_are_full(const struct etcd_watches *hub) {
    return hub->queued_size >= hub->etcd->config.watches->urgent.capacity;
}

// etcd_hub.c
struct etcd_watches *etcd__hub_acquire(struct etcd *etcd);
// Frees the hub if it has no cursors.
void etcd__hub_release(struct etcd_watches *hub);
// Returns the highest known mark.
struct hlc_ts etcd__hub_mark(const struct etcd_watches *hub, uint32_t keyspace);
// Returns a source that has all of the cursor's events still ahead, or NULL if there are too many.
struct etcd_source *etcd__hub_source_for(const struct etcd_cursor *cursor);
// Takes a source that has caught up. Makes it live, or tries to move its cursors to a live one.
void etcd__hub_share(struct etcd_source *source);

// etcd_source.c
struct etcd_source *etcd__source_create(struct etcd_watches *hub, struct slice start,
                                        struct slice end, struct hlc_ts after);
void etcd__source_destroy(struct etcd_source *self);
void etcd__source_wake(void *source);
void etcd__source_set_live(struct etcd_source *self, bool is_live);
void etcd__source_add(struct etcd_source *self, struct etcd_cursor *cursor);
void etcd__source_remove(struct etcd_source *self, struct etcd_cursor *cursor);
// Wakes the cursor at each step, until its `awaited` is resolved.
void etcd__source_await(struct etcd_source *self, struct etcd_cursor *cursor);

// etcd_cursor.c
// Queues the change if the cursor wants it, which may detach this cursor. `shared` caches the
// change's events without and with the old value; release them with etcd__event_unref.
void etcd__cursor_offer(struct etcd_cursor *self, const struct command_change *change,
                        struct etcd_event *shared[2]);
void etcd__event_unref(struct etcd_watches *hub, struct etcd_event *event);
bool etcd__cursor_has_batch(const struct etcd_cursor *self);
// Leaves the source, but keeps the queue.
void etcd__cursor_leave(struct etcd_cursor *self);
// Leaves the source, drops the queue, and wakes the consumer.
void etcd__cursor_detach(struct etcd_cursor *self);
// Detaches it permanently. A new cursor can start after `timestamp`.
void etcd__cursor_end(struct etcd_cursor *self, struct hlc_ts timestamp);

// --- Waits for the next change of a key or range.
// Invariants: a wait ends once, from a timer, unless it is canceled. It checks no permission.
// Ownership:  the caller owns the struct, and may free or restart it in its callback.

struct etcd;

struct etcd_wait {
    struct slice start;   // full keys of clients; copied by etcd_wait_start
    struct slice end;     // empty means `start` alone
    struct hlc_ts after;  // the snapshot that the caller has read
    bool only_deletions;
    uint64_t owner;  // in the fair pools
    // Gets the timestamp of the first such change above `after`, which is published. Zero means
    // that the history is gone or was restored: read again at a new floor.
    void (*changed)(struct etcd_wait *self, struct hlc_ts at);
    void *state;  // private; NULL unless it waits
};

void etcd_wait_start(struct etcd *etcd, struct etcd_wait *wait);
// Does nothing unless it waits.
void etcd_wait_cancel(struct etcd_wait *wait);

// --- What the Lease service and the keeper share.
// Invariants: every commit that changes a lease validates its deadline row. Callbacks come from a
//             timer, and the outcome is in the op's status.
// Ownership:  callers own the structs, which start zeroed apart from their op.

#define ETCD_MS         UINT64_C(1000000)
#define ETCD_ATTEMPT_NS (5000 * ETCD_MS)  // for work that has no deadline of its own

enum { ETCD_LEASE_BATCH_MAX = (COMMAND_READ_KEYS_MAX - 1) / 2 };

// etcd_lease_store.c

// Prepares an op for background work. It may use the reserves of full pools, and trusts leases.
void etcd__system_op_init(struct etcd_op *op, struct etcd *etcd, uint32_t keyspace, void *ctx);
// As etcd_op_error, but never "compacted": these calls name no revision, and a retry will succeed.
struct etcd_error etcd__lease_error(const struct etcd_op *op);
// Reads the lease clock, and the leases with these ids, at op->ts.
void etcd__leases_read(struct etcd_op *op, const struct etcd_lease *leases, uint32_t count,
                       etcd_op_fn done);
// Fills in those leases, and returns the clock.
int64_t etcd__leases_take(struct etcd_op *op, struct etcd_lease *leases, uint32_t count);
// Reads a page of the reserved keys of one kind at op->ts. An empty `from` means the first page.
void etcd__reserved_scan(struct etcd_op *op, uint8_t kind, struct slice from, uint32_t limit,
                         etcd_op_fn done);

// etcd_lease_index.c

struct etcd_index_entry {
    struct slice index_key;
    struct slice key;
    bool is_attached;  // the key has that lease
};

enum { ETCD_STALLS_MAX = 16 };

// The sets of shards that recently failed to answer a read.
struct etcd_stalls {
    struct etcd_stall {
        uint64_t shards;  // a hash; 0 = unused
        uint64_t next_probe_ns;
    } items[ETCD_STALLS_MAX];
    uint32_t added;
};

// Some rows of the index, compared with the keys that they name.
struct etcd_index_page {
    struct etcd_op op;  // first
    // Set by the caller.
    struct hlc_ts at;
    uint32_t limit;
    int64_t lease;               // 0 = all
    struct etcd_stalls *stalls;  // one page at a time waits for each; may be NULL
    // The result. Only the last page can be empty.
    struct etcd_index_entry *entries;
    uint32_t count;
    struct bytes *resume;  // where the next page starts; NULL after the last
    // Private.
    etcd_op_fn done;
    struct buf rows;
    uint64_t charged;
    uint64_t values_size;
    uint64_t shards;  // of the current read, as in etcd_stall
    uint32_t compared;
    uint32_t batch;
};

// Reads the page at `resume`, or the first one.
void etcd__index_next(struct etcd_index_page *self, etcd_op_fn done);
// Frees the entries.
void etcd__index_release(struct etcd_index_page *self);
// Also stops the op and rewinds. The page can be used again.
void etcd__index_reset(struct etcd_index_page *self);

// etcd_revoke.c

struct etcd_revocation {
    struct etcd_index_page page;  // first
    // Set by the caller.
    struct etcd_lease lease;           // only its id
    int64_t due_ms;                    // a lease with a later deadline is left alone
    const struct etcd_caller *caller;  // must be allowed to write each key; may be NULL
    uint64_t page_ns;                  // the time for each page; 0 = the op has a deadline
    bool was_found;                    // the result
    // Private.
    etcd_op_fn done;
    uint32_t conflicts;
    struct command_stamp sealer;  // of a sealed lease
    bool only_seals;
    bool is_last;
};

// Deletes a lease and its keys. To stop or free it, reset the page.
void etcd__revoke(struct etcd_revocation *self, etcd_op_fn done);

// etcd_lease_prune.c

// Keeps deleting the stale index rows of a keyspace.
struct etcd_pruner *etcd__pruner_create(struct etcd *etcd, uint32_t keyspace);
void etcd__pruner_destroy(struct etcd_pruner *self);

// etcd_lease_repair.c

// Repairs the leases of a keyspace after each unsafe recovery.
struct etcd_repair *etcd__repair_create(struct etcd *etcd, uint32_t keyspace);
void etcd__repair_destroy(struct etcd_repair *self);

// For etcd.c

void etcd__keeper_create(struct etcd *etcd);
void etcd__keeper_destroy(struct etcd *etcd);
bool etcd__is_keeper(const struct etcd *etcd, uint32_t keyspace);
void etcd__history_create(struct etcd *etcd);
void etcd__history_destroy(struct etcd *etcd);
void etcd__keep_alives_destroy(struct etcd *etcd);

// --- The KV requests behind locks and elections.
// Invariants: a name is checked before its bounds are used.
// Ownership:  requests point into themselves and into the given keys, so they must not move.

#define ETCD_RETRY_NS (250 * ETCD_MS)

enum { ETCD_LOCK_SUFFIX_SIZE_MAX = 18 };  // a slash, a sign and 16 digits

// The full keys that bound the contenders for a name.
struct etcd_lock_name {
    struct bytes *start;
    struct bytes *end;
};

// Returns NULL, or why the name cannot be used. Deinit it either way.
const struct etcd_error *etcd__lock_name_init(struct etcd_lock_name *self, uint32_t keyspace,
                                              ProtobufCBinaryData name);
void etcd__lock_name_deinit(struct etcd_lock_name *self);
// Returns a request for the oldest contender.
Etcdpb__RangeRequest etcd__lock_holder_request(const struct etcd_lock_name *name);

// A transaction with one operation, and perhaps a get.
struct etcd_lock_txn {
    Etcdpb__TxnRequest request;
    Etcdpb__Compare compare;
    Etcdpb__Compare *compares[1];
    Etcdpb__RequestOp op;
    Etcdpb__RequestOp *ops[2];
    Etcdpb__RequestOp get_op;
    Etcdpb__RangeRequest get;
    union {
        Etcdpb__RangeRequest range;
        Etcdpb__PutRequest put;
        Etcdpb__DeleteRangeRequest deletion;
    };
};

// Each of these starts a new transaction.
void etcd__lock_txn_put(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                        ProtobufCBinaryData value, int64_t lease);
void etcd__lock_txn_delete(struct etcd_lock_txn *self, ProtobufCBinaryData key);
void etcd__lock_txn_holder(struct etcd_lock_txn *self, const struct etcd_lock_name *name);
// Makes it also return the key, without its value.
void etcd__lock_txn_get(struct etcd_lock_txn *self, ProtobufCBinaryData key);
// Makes it depend on the key's CREATE or MOD revision.
void etcd__lock_txn_require(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                            Etcdpb__Compare__CompareTarget target, int64_t revision);

// Returns the error as these services report it.
struct etcd_error etcd__lock_error(const struct etcd_error *error);
bool etcd__is_transient(const struct etcd_error *error);
