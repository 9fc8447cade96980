// SPDX-License-Identifier: Apache-2.0
// rocksdb_rewrite.h - replaces every table file of a `data` store, a few files at a time.
// Invariants: once it is done, no table file has a record that was removed or overwritten before
//             it began. It only compacts, so it may be abandoned at any step.
// Ownership:  the caller owns the struct, which starts as all zero.
// Thread:     any but the shard loop, one at a time.
// See:        docs/internals/protocols/retention.md;
//             tests/unit/storage/engine/rocksdb_ranges_test.c
#pragma once

#include "storage/engine/engine.h"

struct rocksdb_rewrite {
    bool done;
    struct bytes *next;  // read-only: the first key that is left; NULL before the first step
    // Private.
    uint64_t last_old;     // the newest table at the start
    uint64_t last_output;  // the newest table after the compactions; 0 until then
};

// Compacts about `size` bytes. After an error, the step may be repeated.
NODISCARD enum status rocksdb_rewrite_step(struct rocksdb_rewrite *self, struct engine *store,
                                           uint64_t size, struct err *err);
void rocksdb_rewrite_deinit(struct rocksdb_rewrite *self);
