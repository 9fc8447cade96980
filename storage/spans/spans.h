// SPDX-License-Identifier: Apache-2.0
// spans.h - the span cache: an engine in front of a store that remembers where all rows are dead.
// Invariants: whenever no write is in progress, every cached span is true of the store, provided
//             that all versions are written and removed through this engine or by GC.
// Ownership:  borrows the store; engine_close frees only the cache. Cursors are the store's.
// Thread:     any.
// See:        storage/spans/README.md; tests/unit/storage/mvcc/mvcc_skip_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"
#include "storage/engine/engine.h"

// --- Span sets ---
// A sorted set of dead spans: ranges of version keys in which no row is live.
// Invariants: spans are disjoint and not empty; no edge lies between two versions of one row. The
//             set may forget or weaken a span, but never claims more.
// Ownership:  a set holds references to its edges. An empty set is all zero.
// Thread:     the caller serializes all calls.

// When the rows of a span were deleted or expired.
struct span_deaths {
    struct hlc_ts first;  // only guides merging
    struct hlc_ts last;   // no version lies above it, and no row is live from then on
    bool retained;        // some may be retained deletes
};

#define SPAN_NO_DEATHS ((struct span_deaths){.first = HLC_MAX})

static inline struct span_deaths span_deaths_join(struct span_deaths a, struct span_deaths b) {
    return (struct span_deaths){hlc_smaller(a.first, b.first), hlc_larger(a.last, b.last),
                                a.retained || b.retained};
}

struct span {
    struct bytes *start;
    struct bytes *end;
    struct span_deaths deaths;
    uint64_t origin;  // shared by the fragments of one span
    bool used;        // since eviction last passed it
};

struct span_set {
    struct span **items;
    uint32_t count;
    uint32_t capacity;
    uint32_t hand;  // where eviction continues
    size_t size;    // bytes of memory
    uint64_t origins;
};

// What a walk over [start, end) may skip.
struct span_query {
    struct slice start;
    struct slice end;
    struct hlc_ts ts;
    bool reverse;
    bool shows_retained;
};

// Returns the edge just after all versions with this prefix. The prefix is the edge before them.
struct bytes *span_edge_after(struct slice prefix);

void span_set_deinit(struct span_set *self);
// Replaces what the set knows about [start, end). Does nothing if that is empty.
void span_set_add(struct span_set *self, struct bytes *start, struct bytes *end,
                  struct span_deaths deaths);
// Takes the row of a version key out of its span.
void span_set_cut(struct span_set *self, struct slice key);
// Drops every span that overlaps [start, end).
void span_set_drop(struct span_set *self, struct slice start, struct slice end);
// Evicts spans until the set fits, the unused ones first.
void span_set_trim(struct span_set *self, size_t size_max);
// Finds the first run of adjacent spans that the walk may skip. Returns new references to the edges
// where the walk would enter and leave it, or NULL for both.
void span_set_find(struct span_set *self, const struct span_query *query, struct bytes **out_entry,
                   struct bytes **out_exit);

// --- The cache ---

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
