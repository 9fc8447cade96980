// SPDX-License-Identifier: Apache-2.0
// mvcc_skip.h - lets mvcc_scan and mvcc_above jump over dead rows, with a span cache.
// Invariants: the cache changes the cost of a walk, and not its result. A row that was written
//             after the reader's last refresh may appear in its old or its new state.
// Ownership:  the reader borrows the cache.
// Thread:     that of the reader.
// See:        storage/spans/README.md; tests/unit/storage/mvcc/mvcc_skip_test.c
#pragma once

#include "storage/mvcc/mvcc.h"
#include "storage/spans/spans.h"

// Makes a new reader use and fill the cache of its store, in ranges that have an end.
void mvcc_reader_use_spans(struct mvcc_reader *self, struct engine *cache);

// --- Within this package ---
// Follows one walk: moves its cursor over cached spans, and caches the runs of dead rows that it
// passes. Rows are named by their encoded prefixes.
// Invariants: a run holds only rows whose newest version the walk has seen.
// Ownership:  borrows the reader and the query's keys until mvcc__skip_end.

// All zero for a walk that does not use the cache.
struct mvcc_skip {
    struct engine *cache;
    struct spans_guard *guard;
    struct engine_cursor *cursor;
    struct span_query query;
    struct bytes *entry;  // of the next cached spans; NULL = none
    struct bytes *exit;
    struct bytes *run;  // where the current run began; NULL = the last row was not dead
    struct span_deaths deaths;
    uint64_t rows;
    bool extends;    // the run began at the exit of a span
    uint64_t added;  // spans, by this walk
};

// Returns the cursor for the walk, at its first version. An empty end is unbounded.
struct engine_cursor *mvcc__skip_begin(struct mvcc_skip *self, struct mvcc_reader *reader,
                                       struct span_query query);
// Call at each row. Returns true if the row is in a cached span, and the cursor has moved past it.
bool mvcc__skip_jump(struct mvcc_skip *self, struct slice row);
// Otherwise, report the row. `newest` is its newest version after mvcc_expire, or NULL if that is
// unknown or above the walk's timestamp.
void mvcc__skip_note(struct mvcc_skip *self, struct slice row, const struct mvcc_version *newest);
// `complete`: the walk has reached the end of its range without an error.
void mvcc__skip_end(struct mvcc_skip *self, bool complete);
