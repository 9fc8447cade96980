// SPDX-License-Identifier: Apache-2.0
// operations_history.h - request rates by key range over time, with splits and merges.
// Invariants: it is derived from heartbeats and successive shard maps, and lives only in memory.
// Ownership:  the operations are borrowed, and outlive it; a range lives during its visit.
// Thread:     confined to the shard loop.
// See:        docs/how-to/scaling.md; tests/unit/controlplane/operations/operations_load_test.c
#pragma once

#include "controlplane/operations/operations.h"

enum { OPERATIONS_INTERVALS = 180, OPERATIONS_INTERVAL_MS = 10000 };

struct operations_history;
struct operations_history *operations_history_create(const struct operations *operations);
void operations_history_destroy(struct operations_history *self);
// Records the shards and their rates as of the latest operations_look.
void operations_history_record(struct operations_history *self);
// Returns the number of intervals, including the one in progress.
uint32_t operations_history_length(const struct operations_history *self);

// The shards whose start is at or after `start`, and before that of the next range.
struct operations_range {
    const struct catalog_keyspace *keyspace;
    struct slice start;  // a full key; valid until the next recording
    struct operations_cell {
        float rate;
        uint32_t shards;  // 0 = the keys belonged to the previous range
        bool split;
        bool merge;
    } cells[OPERATIONS_INTERVALS];  // oldest first
};
// Visits the ranges of a keyspace (0 = all) in key order, except in keyspaces where nothing
// happened. Neighbors are combined into at most `ranges_max` ranges, plus one per keyspace.
void operations_history_each(const struct operations_history *self, uint32_t keyspace,
                             uint32_t ranges_max,
                             void (*visit)(void *ctx, const struct operations_range *range),
                             void *ctx);
