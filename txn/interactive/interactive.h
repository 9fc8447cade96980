// SPDX-License-Identifier: Apache-2.0
// interactive.h - what one interactive transaction has written and read so far: a buffer of
// mutations, laid over what shards answer at its snapshot, and the reads that a commit must have
// validated.
// Invariants: mutations are disjoint, as a commit wants them; a read of what the buffer decides
//             alone depends on nothing; reads are disjoint spans; mutations and reads together are
//             at most COMMAND_OPS_MAX, and their bytes at most bytes_max.
// Ownership:  copies what it keeps; views it hands out live until the next write.
// Thread:     confined to its owner; pure.
// See:        txn/interactive/README.md; docs/internals/protocols/transactions.md;
//             tests/unit/txn/interactive/interactive_test.c
#pragma once

#include "txn/command/command_merge.h"

struct interactive_entry;
struct interactive_read;
struct interactive_uses;

struct interactive {
    size_t bytes_max;
    size_t bytes;  // read-only: of keys and values kept
    // The owner's: a timestamp that the commit will not lie below. A put that ends by then shows as
    // a delete, and a ttl counts from it.
    struct hlc_ts now;
    // Private.
    struct interactive_entry **entries;  // by key
    uint32_t entry_count;
    uint32_t entry_capacity;
    struct interactive_entry **effects;  // emits and consumes, as they came
    uint32_t effect_count;
    uint32_t effect_capacity;
    uint16_t emit_count;
    struct interactive_read **reads;  // by start
    uint32_t read_count;
    uint32_t read_capacity;
    uint64_t exceeded_limit;  // by the reads, which are no longer tracked; 0 = none
    uint64_t next_order;
    struct command_mutation *mutations;  // of interactive_commit
    struct command_span *spans;
    struct interactive_uses *uses;  // NULL = the read set cannot be narrowed
    uint32_t scan_count;
    bool has_scanned;
    uint32_t write_count;
    uint32_t position;  // for the entries of the write in progress
    // Read-only, after interactive_commit: for each merge and effect, the number of writes before
    // the one that it came from. Joined additions have the position of the first.
    uint32_t *positions;
};

void interactive_init(struct interactive *self, size_t bytes_max);
void interactive_deinit(struct interactive *self);
// How many mutations a commit would have.
uint32_t interactive_mutations(const struct interactive *self);
// Returns the size of the keys and values, plus the overhead of each mutation and read.
size_t interactive_memory_size(const struct interactive *self);

// Why something was refused.
struct interactive_refusal {
    uint64_t limit;  // 0 = none was passed
    struct err err;
};

// Takes a mutation that command_commit_check would take by itself. A later one of a key replaces
// the earlier; a delete_range takes in what lies in it; a merge joins an earlier merge of its type.
// INVALID_ARGUMENT: a merge that cannot be joined with what is there (README.md), or a limit;
// RESOURCE_EXHAUSTED: no memory. What was refused may be there in part: the transaction is over.
NODISCARD enum status interactive_write(struct interactive *self,
                                        const struct command_mutation *mutation,
                                        struct interactive_refusal *out);

enum interactive_found {
    INTERACTIVE_UNTOUCHED,  // what the shard says
    INTERACTIVE_PUT,
    INTERACTIVE_DELETED,
    INTERACTIVE_MERGED,  // to be folded with what the shard says
};
// What the transaction itself did to a key. *out_value: of a put; the encoded merge.
enum interactive_found interactive_find(const struct interactive *self, struct slice key,
                                        struct slice *out_value);
// Returns the earliest expiry that the commit can give a written key; zero = never. `stored` is the
// row that a merge applies to, or NULL.
struct hlc_ts interactive_expires(const struct interactive *self, struct slice key,
                                  const struct command_row *stored);
// Returns the expiry of a buffered put as it was written, which for a TTL is not a time yet.
struct command_expiry interactive_expiry(const struct interactive *self, struct slice key);
// The value that a merge makes of what the shard said, appended. FAILED_PRECONDITION: that is of
// another type, or full, as *out_why says.
NODISCARD enum status interactive_fold(struct slice merge, struct slice before, bool exists,
                                       struct buf *out, enum command_rejection *out_why);

// The transaction depends on what the shard said about a key. RESOURCE_EXHAUSTED. At a limit, a
// transaction without writes becomes read-only; any other gets INVALID_ARGUMENT.
NODISCARD enum status interactive_note_key(struct interactive *self, struct slice key,
                                           struct interactive_refusal *out);
// The same for a range, which does not count as a scan and is never narrowed.
NODISCARD enum status interactive_note_span(struct interactive *self, struct command_span span,
                                            struct interactive_refusal *out);
// The same for a scan, after interactive_note_row for each row that it returned, in order.
void interactive_note_row(struct interactive *self, struct slice key);
NODISCARD enum status interactive_note_scan(struct interactive *self, struct command_span span,
                                            bool reverse, struct interactive_refusal *out);
// Marks a noted key as unchanged for a long time, so that a retry is slow to lock it.
void interactive_note_quiet(struct interactive *self, struct slice key);
// The application has seen only the first `rows` of the scan with this index, from 0. Of several
// calls, the largest number counts. Returns false if there is no such scan.
NODISCARD bool interactive_use(struct interactive *self, uint32_t index, uint32_t rows);
// Drops the unseen rows from the read set, once and after the last read. It leaves room for so many
// conditions, and may keep more than was seen.
void interactive_narrow(struct interactive *self, uint32_t spare_count, size_t spare_bytes);
// INVALID_ARGUMENT if the transaction has read more than a commit can validate.
NODISCARD enum status interactive_may_write(const struct interactive *self,
                                            struct interactive_refusal *out);

// A scan, page after page of what the shards say. The caller sets the fields up to ctx.
struct interactive_scan {
    bool reverse;
    struct slice start;  // full bounds, not empty; one of them moves with each page
    struct slice end;
    uint32_t rows_left;
    size_t bytes_left;  // a first row may exceed it
    // Rows in the order of the scan; version zero = written by this transaction.
    void (*row)(void *ctx, const struct command_row *row);
    void *ctx;
    // Whether rows may be left between start and end.
    bool more;
    enum command_rejection why;         // after FAILED_PRECONDITION
    bool shown;                         // private: there was a row
    uint8_t bound[SHARD_KEY_SIZE_MAX];  // private
};
// Lays the buffer over an encoded page that was asked for with start, end and reverse of the scan.
// Ends when `more` is false, or no rows or bytes are left. CORRUPT: the page does not decode;
// FAILED_PRECONDITION, RESOURCE_EXHAUSTED as interactive_fold.
NODISCARD enum status interactive_scan_page(const struct interactive *self,
                                            struct interactive_scan *scan, struct slice page);

// Everything gathered, for the caller to complete with id, snapshot and conditions: mutations in
// the order in which their keys were first written. Views live until the next call here.
NODISCARD enum status interactive_commit(struct interactive *self, struct command_commit *out);

void interactive_check(const struct interactive *self);
