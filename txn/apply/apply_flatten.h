// SPDX-License-Identifier: Apache-2.0
// apply_flatten.h - replaces the spaces of merged shards with one copy of their results.
// Invariants: it changes only where this store keeps outcomes and records, never their values.
//             A store has at most one unfinished copy, which splits and merges do not interrupt.
// Ownership:  the progress belongs to the apply, and a restart discards it.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md; tests/unit/txn/apply/apply_flatten_test.c
#pragma once

#include "txn/apply/apply.h"

enum apply_flatten_step {
    APPLY_FLATTEN_IDLE,
    APPLY_FLATTEN_MORE,
    APPLY_FLATTEN_FLUSH,  // there may be more, and a flush would free much space
};

// Copies up to `count_max` ids. Without room, it copies only merges whose results have expired.
enum apply_flatten_step apply_flatten(struct apply *self, uint32_t count_max, bool has_room);
