// SPDX-License-Identifier: Apache-2.0
// spans.h - the span cache: an engine in front of a store that remembers where all rows are dead.
// Invariants: whenever no write is in progress, every cached span is true of the store, provided
//             that all versions are written and removed through this engine or by GC.
// Ownership:  borrows the store; engine_close frees only the cache. Cursors are the store's.
// Thread:     any.
// See:        storage/spans/README.md; tests/unit/storage/mvcc/mvcc_skip_test.c
#pragma once

#include "storage/engine/engine.h"
#include "storage/spans/span_set.h"

struct spans_limits {
    size_t size_max;    // bytes of all spans
    uint32_t rows_min;  // fewer dead rows are not worth a span of their own
};

struct engine *spans_create(struct engine *store);
// Returns the store, for readers that may outlive the cache.
struct engine *spans_store(struct engine *cache);
struct spans_limits spans_limits(struct engine *cache);
// For tests with few rows. No walk may be running.
void spans_set_limits(struct engine *cache, struct spans_limits limits);
// For checks, while no other thread uses the cache.
const struct span_set *spans_peek(struct engine *cache);

// As span_set_find.
void spans_find(struct engine *cache, const struct span_query *query, struct bytes **out_entry,
                struct bytes **out_exit);

// What was written since a cursor got its view. Start it before creating or refreshing the cursor.
struct spans_guard {
    uint64_t writes;
    bool tracks;
    struct span_set unwritten;  // if it tracks
    struct spans_guard *next;
};

// Starts a guard that any write of a version invalidates. It need not be stopped.
void spans_guard_start(struct engine *cache, struct spans_guard *guard);
// Starts one that tracks the writes to [start, end). It must not move until it is stopped.
void spans_guard_track(struct engine *cache, struct spans_guard *guard, struct slice start,
                       struct slice end);
void spans_guard_stop(struct engine *cache, struct spans_guard *guard);
// Caches a span that the guard's cursor has seen, except for what may have been written since.
void spans_add(struct engine *cache, const struct spans_guard *guard, const struct span *span);
