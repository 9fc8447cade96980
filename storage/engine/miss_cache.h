// SPDX-License-Identifier: Apache-2.0
// miss_cache.h - the store as the shard loop reads it. A read that would wait for the disk, or skip
// many tombstones, ends with STATUS_NOT_CACHED. A job repeats it, and the cache keeps the result
// for the caller's retry, whatever the block cache evicts meanwhile.
// Invariants: a read shows what the store would, or garbage that a compaction has just dropped,
//             provided that each write goes through the batch or is followed by miss_cache_forget.
// Ownership:  borrows the store and the batch; after destroy, the last job frees the cache.
// Thread:     the shard loop.
// See:        docs/internals/protocols/reads.md; tests/unit/storage/engine/miss_cache_test.c
#pragma once

#include "dataplane/port/job.h"
#include "storage/engine/engine.h"

// Running jobs may add 2 MiB each, plus one record.
enum { MISS_CACHE_SIZE_MAX = 8 << 20 };

struct miss_cache;

struct miss_cache *miss_cache_create(struct engine *store, struct engine_batch *batch);
void miss_cache_destroy(struct miss_cache *self);

// Lets the scans skip `steps` tombstones in total; after that, each gets only a few. Without jobs,
// as at first, all reads go to the store and may block.
void miss_cache_begin_turn(struct miss_cache *self, const struct jobs *jobs, uint64_t steps);

// Returns an engine with only engine_get, engine_cursor_create_below, whose cursors move forward,
// and point cursors of versions, which only seek. While a cursor exists, the store must not change,
// and the batch must hold nothing ahead of it.
struct engine *miss_cache_engine(struct miss_cache *self);
struct miss_cache *miss_cache_of(struct engine *engine);

// Starts the job for a later get or point seek, unless many are waiting.
void miss_cache_prefetch(struct miss_cache *self, enum engine_family family, struct slice key);
// The same for a seek in [start, end) on the store itself. This only fills the block cache.
void miss_cache_warm(struct miss_cache *self, enum engine_family family, struct slice start,
                     struct slice end);
// Moves the get or point seek that has just missed to the front of the queue.
void miss_cache_hurry(struct miss_cache *self);
// Returns a positive number that changes whenever a retry may get further.
uint64_t miss_cache_generation(const struct miss_cache *self);

// Starts the waiting jobs. Call it after writing the batch, since none starts before.
void miss_cache_submit(struct miss_cache *self);
// Drops what is known about [start, end).
void miss_cache_forget(struct miss_cache *self, enum engine_family family, struct slice start,
                       struct slice end);
// Ages the results, and drops idle ones, since they slow down writes. Call it about every 100 ms.
void miss_cache_tick(struct miss_cache *self);
// Returns the bytes of the results.
size_t miss_cache_size(const struct miss_cache *self);
