// SPDX-License-Identifier: Apache-2.0
// skip_cache.h - lets scans on the shard loop jump over long runs of tombstones. A cursor that hits
// one ends with STATUS_NOT_CACHED, and a job finds where the run ends. The caller retries later.
// Invariants: the store has no key in a cached gap, provided that every put goes through the
//             observed batch or is followed by skip_cache_forget.
// Ownership:  borrows the store and the batch; a running job frees itself after destroy.
// Thread:     the shard loop.
// See:        docs/internals/protocols/reads.md
#pragma once

#include "dataplane/port/job.h"
#include "storage/engine/engine.h"

struct skip_cache;

struct skip_cache *skip_cache_create(struct engine *store, struct engine_batch *batch);
void skip_cache_destroy(struct skip_cache *self);
// Lets the cursors skip `steps` tombstones in total; after that, each gets only a few. Without
// jobs, as at first, they have no limit.
void skip_cache_begin_turn(struct skip_cache *self, const struct jobs *jobs, uint64_t steps);
// Returns an engine with only engine_get and engine_cursor_create_below. Its cursors move forward.
// While one exists, the store must not change, and the batch must hold no put ahead of it.
struct engine *skip_cache_engine(struct skip_cache *self);
// Drops what is known about [start, end).
void skip_cache_forget(struct skip_cache *self, enum engine_family family, struct slice start,
                       struct slice end);
// Drops the gaps that were not used during the last 100 calls, since they slow down puts.
void skip_cache_tick(struct skip_cache *self);
