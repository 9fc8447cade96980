// SPDX-License-Identifier: Apache-2.0
// apply_defer.h - runs the reads of an entry within the turn's budget, or defers the entry while a
// job runs them.
// Invariants: a deferred entry has had no effect; results are dropped whenever their shard changes.
// Ownership:  the shard owns the results; an abandoned job frees its own.
// Thread:     the shard loop.
// See:        docs/internals/protocols/reads.md; tests/unit/txn/apply/apply_defer_test.c
#pragma once

#include "storage/engine/engine_view.h"
#include "storage/engine/skip_cache.h"
#include "txn/apply/apply_walk.h"

struct apply;
struct apply_shard;

struct apply_budget {
    struct engine_view view;     // holds what is left for this turn
    struct mvcc_reader *reader;  // of the view; NULL = there is no budget
    struct skip_cache *skips;
    bool may_defer;  // the entry has had no effect yet
    bool exceeded;   // one of its reads has given up
};

// Bracket the reads that precede an entry's first effect. If apply__reads_end returns false, some
// results were placeholders, and the caller must return STATUS_NOT_CACHED without any effect.
void apply__reads_begin(struct apply *self);
NODISCARD bool apply__reads_end(struct apply *self);
// Returns the result for the shard that is applying, valid until the end of the entry. Outside the
// bracket, a query that was not made inside runs without a limit.
const struct apply_walk *apply__walk(struct apply *self, struct apply_query query);
// The same for mvcc_read_stored. A missing version is a delete at timestamp zero.
struct mvcc_version apply__read(struct apply *self, struct slice key, struct hlc_ts ts);

// Hands the reads that gave up to a job.
void apply__defer(struct apply *self, struct apply_shard *shard);
// Returns whether that job has yet to finish. Submits it again if it was rejected.
bool apply__waits(struct apply *self, struct apply_shard *shard);
void apply__walks_drop(struct apply_shard *shard);

// Makes the reads that committing a prepared part at `ts` needs.
void apply__read_ahead(struct apply *self, const struct apply_shard *shard, struct slice commit,
                       struct hlc_ts ts);
// Makes the reads of these resolutions. Returns what apply__reads_end does.
struct command_resolution;
NODISCARD bool apply__resolve_read(struct apply *self, const struct apply_shard *shard,
                                   const struct command_resolution *items, uint32_t count);
