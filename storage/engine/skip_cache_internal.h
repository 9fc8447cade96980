// SPDX-License-Identifier: Apache-2.0
// skip_cache_internal.h - what the skip cache shares with its cursors.
// Invariants: the batch is observed while there is a search.
// Ownership:  returned slices are valid until the next put, search or tick.
// Thread:     the shard loop.
// See:        storage/engine/skip_cache.h
#pragma once

#include "storage/engine/skip_cache.h"

enum { SKIP_CACHE_SEARCHES_MAX = 32 };

struct skip_cache {
    struct engine base;  // first
    struct engine_put_observer observer;
    struct engine *store;
    struct engine_batch *batch;
    const struct jobs *jobs;
    uint64_t steps;  // left in this turn
    uint64_t uses;
    uint32_t count;
    struct skip_search *searches[SKIP_CACHE_SEARCHES_MAX];
};

struct skip_range {
    enum engine_family family;
    struct slice start;
    struct slice end;
};

// Narrows a range to its first part outside all gaps. If there is none, start >= end afterward.
// STATUS_NOT_CACHED: a job is searching from the start of that part.
NODISCARD enum status skip_cache__narrow(struct skip_cache *self, struct skip_range *range);
// Starts a job that finds the first key of the range, unless too many are running. Returns
// STATUS_NOT_CACHED, or the error of an earlier search from the same key.
NODISCARD enum status skip_cache__search(struct skip_cache *self, struct skip_range range);
struct engine_cursor *skip_cache__cursor_create(struct engine *base, enum engine_family family);
