// SPDX-License-Identifier: Apache-2.0
// apply_remnant.h - remnants: outdated rows that a replica has left behind, kept for a recovery.
// Invariants: a remnant has no log, no locks and an empty open space; its epoch is that of its
//             rows; it overlaps no other shard of the store, and yields to every snapshot.
// Ownership:  as in apply.h. The port's remove() drops a remnant.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md "Last copies"; tests/sim/last_copy_test.c
#pragma once

#include "txn/apply/apply.h"

struct apply_remnant {
    struct shard_id id;
    struct shard_range range;  // in epoch 0 once it has lost all its keys
    struct hlc_ts complete;    // it has every commit up to here
    bool unflushed;            // a crash would undo it
};

// Makes the store keep remnants from now on.
void apply_keep_remnants(struct apply *self);
// Iterates from a position of 0. Returns false after the last one.
bool apply_remnant_next(struct apply *self, uint32_t *position, struct apply_remnant *out);
// Returns false if no remnant has the key.
bool apply_remnant_holding(struct apply *self, struct slice key, struct apply_remnant *out);

// --- Within this package. These only add to the batch. ---

struct apply_shard;
// Moves the keys from `key` on to a new remnant. The caller clears the shard's state in this batch.
void apply__leave_remnant(struct apply *self, struct apply_shard *shard, struct slice key);
// Takes the keys of the range away from all remnants, and leaves their rows to the caller.
void apply__trim_remnants(struct apply *self, const struct shard_range *range);
