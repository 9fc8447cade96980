// SPDX-License-Identifier: Apache-2.0
// apply_flatten.h - speeds up the flattening of shards that keep merging and splitting.
// Invariants: it changes only where this store keeps outcomes and records, never their values.
// Ownership:  the progress belongs to each shard, and its next split or merge discards it.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md; tests/sim/shard_merge_test.c
#pragma once

#include "txn/apply/apply.h"

enum apply_flatten_need {
    APPLY_FLATTEN_NOTHING,
    APPLY_FLATTEN_MORE,
    APPLY_FLATTEN_FLUSH,  // drops the spaces that have been copied
};

// Copies up to `count_max` ids of the shards for which the pace of apply_collect is too slow.
enum apply_flatten_need apply_flatten_overdue(struct apply *self, uint32_t count_max);
