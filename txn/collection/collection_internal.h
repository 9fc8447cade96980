// SPDX-License-Identifier: Apache-2.0
// collection_internal.h - the runner, on which all calls are built.
// A call is a chain of steps. Each step ends by calling exactly one function that takes a `next`
// step, or one that retries or ends the call, and then returns. A failed read or commit ends the
// call, so `next` only sees success. A conflict or an uncertain read begins the attempt again.
// Invariants: steps never nest. All reads of an attempt see one snapshot.
// Ownership:  the runner frees an op, with its state and memory, after `done`.
// Thread:     the shard loop.
// See:        txn/collection/README.md
#pragma once

#include "txn/collection/collection.h"

struct collection_op;
typedef void (*collection_step_fn)(struct collection_op *op);

struct collection_op {
    struct collection_service *service;
    const struct collection_call *call;
    void *state;                      // from collection__state
    struct collection_result result;  // for collection__finish
    uint32_t retry_count;             // since collection__begin

    // Of the attempt. Before its first read, a step may replace the level.
    struct command_snapshot level;
    struct hlc_ts snapshot;      // zero until the first read from a shard
    bool is_certain;             // later reads need no check for uncertain versions
    struct interactive *buffer;  // the transaction's, the attempt's own, or NULL

    // Options for reads and scans. Each attempt begins with zeros.
    bool is_peeking;        // they add nothing to the read set
    size_t read_size_max;   // a read may end early, with at least one row, at this size; 0 = never
    enum status tolerated;  // this failure goes on to `next`, without rows

    // Of the latest read or scan. Rows have keys, and last until collection__forget or a retry.
    enum status failure;  // OK, or the tolerated one
    struct command_row *rows;
    uint32_t row_count;
    struct slice resume;  // after a scan, its next `start`, or `end` in reverse; empty = it is over
};

// The first steps of the calls.
void collection__get(struct collection_op *op);
void collection__write(struct collection_op *op);
void collection__find(struct collection_op *op);
void collection__list(struct collection_op *op);
void collection__change(struct collection_op *op);
void collection__verify(struct collection_op *op);

// --- Memory

// Allocates op->state, zeroed, once. `release`, which may be NULL, frees what it points to.
void *collection__state(struct collection_op *op, size_t size, void (*release)(void *state));
// Both return memory that lasts as long as rows do. It is zeroed, or a copy. They never fail, but a
// call that holds too much ends before its next step.
void *collection__alloc(struct collection_op *op, size_t size);
struct slice collection__copy(struct collection_op *op, struct slice bytes);
// Frees all rows and all of that memory.
void collection__forget(struct collection_op *op);

// --- Attempts

// Begins an attempt with `first`, which is also where each retry begins, with no rows, no snapshot
// and the call's level. With `commits`, it is a transaction of its own: op->buffer is empty, and
// reads are strong, see the buffer, and are added to its read set. In a caller's transaction, the
// buffer and the snapshot stay, and what would be a retry ends the call with ABORTED_RETRY.
void collection__begin(struct collection_op *op, bool commits, collection_step_fn first);
// Begins the attempt again, after a backoff unless it is the first retry.
void collection__retry(struct collection_op *op);

// --- Reads
// The first chooses op->snapshot by op->level. If that is strong, later reads check for uncertain
// versions, unless op->is_certain.

// Reads any number of keys into op->rows, in their order. The array and the keys must last until
// `next`. It divides the keys as needed to fit the limits of one read.
void collection__read(struct collection_op *op, const struct slice *keys, uint32_t count,
                      collection_step_fn next);

struct collection_scan {
    struct slice start, end;  // start < end; both are copied
    uint32_t row_limit;       // 1 to COMMAND_SCAN_ROWS_MAX
    bool is_reverse;
    bool is_keys_only;  // values may be omitted
};
// Reads one page, which ends at a shard's border and so may be empty.
void collection__scan(struct collection_op *op, const struct collection_scan *scan,
                      collection_step_fn next);
// Chooses a snapshot at op->level that is certain for all of [start, end). It does nothing in a
// caller's transaction, or if the attempt has a snapshot.
void collection__pin(struct collection_op *op, struct slice start, struct slice end,
                     collection_step_fn next);

// Returns a reference to the schema in a row of its key, which is empty if the row was not found.
// For any other value, it ends the call and returns NULL. It avoids parsing if the cache can.
struct collection_schema *collection__schema_of(struct collection_op *op, struct slice root,
                                                const struct command_row *row);

// Returns a reference to the cached schema, which may be out of date, or NULL.
struct collection_schema *collection__cached(struct collection_op *op, struct slice root);

// --- Writes, in an attempt that commits. They bypass the guard.

// Buffers a mutation. Returns false if that has ended the call, such as at a limit.
NODISCARD bool collection__buffer(struct collection_op *op,
                                  const struct command_mutation *mutation);
// Commits the buffer under a new ID, and sets op->result.timestamp. Without mutations, it only goes
// on. An attempt that writes a schema key must have read it.
void collection__commit(struct collection_op *op, collection_step_fn next);
// The same for a commit that adds or drops an index. It first raises the collection's cutoffs.
void collection__commit_change(struct collection_op *op, struct slice root,
                               collection_step_fn next);

// --- Yielding and ending

uint64_t collection__now_ns(const struct collection_op *op);
// Counts bytes that were parsed. Returns true once the call has done enough for this turn.
bool collection__is_tired(struct collection_op *op, size_t size);
// Goes on with `next`: in the next turn if the call is tired, and otherwise at once.
void collection__yield(struct collection_op *op, collection_step_fn next);

// Ends the call with op->result. A read's timestamp defaults to op->snapshot.
void collection__finish(struct collection_op *op);
void collection__fail(struct collection_op *op, enum status st, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Fails with a copy of the rejection's message and reason, and with its index as the field.
void collection__refuse(struct collection_op *op, enum status st,
                        const struct collection_rejection *why);
