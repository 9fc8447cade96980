// SPDX-License-Identifier: Apache-2.0
// apply_purge.h - makes the store drop all garbage up to a timestamp, however little there is.
// Invariants: only the store's filter removes records. A walk passes a segment only after it has
//             read it and found no such garbage.
// Ownership:  the caller owns a walk, and sets only its segment size.
// Thread:     functions of `struct apply` on the shard loop; a walk on any other thread.
// See:        docs/internals/protocols/retention.md; tests/unit/txn/apply/apply_purge_test.c
#pragma once

#include "txn/apply/apply.h"

enum { APPLY_PURGE_KEYSPACES_MAX = 64 };

struct apply_purge_scope {
    struct hlc_ts before;  // inclusive
    uint32_t count;
    uint32_t keyspaces[APPLY_PURGE_KEYSPACES_MAX];
};

struct apply_purge_shard {
    const struct command_held *held;  // valid in this turn
    struct hlc_ts filter_gc;          // the threshold that compactions use
    bool has_snapshot;                // it awaits one, or keeps a part of one
};
struct apply_purge_shard apply_purge_shard(struct apply *self, struct shard_id id);

struct apply_purge_walk {
    uint64_t segment_size;
    uint32_t done_count;  // read-only: of the scope's keyspaces
    // Private: the current segment.
    struct bytes *start;
    struct bytes *end;
    uint32_t compactions;
};
// Reads and compacts one segment. After an error, the step may be repeated.
NODISCARD enum status apply_purge_step(struct apply_purge_walk *self, struct engine *store,
                                       const struct apply_purge_scope *scope, struct err *err);
void apply_purge_walk_deinit(struct apply_purge_walk *self);
