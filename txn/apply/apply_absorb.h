// SPDX-License-Identifier: Apache-2.0
// apply_absorb.h - what a node asks of the store while two shards merge.
// Invariants: a ceded shard never changes again, so all nodes absorb the same state.
// Ownership:  as in apply.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md; tests/unit/txn/apply/apply_flatten_test.c
#pragma once

#include "dataplane/base/err.h"
#include "txn/apply/apply.h"

// FAILED_PRECONDITION names the pin, restore or seal that keeps the shard from merging at `now`.
NODISCARD enum status apply_may_merge(struct apply *self, struct shard_id id, struct hlc_ts now,
                                      struct err *err);
// Returns false while a transaction that the ABSORB would leave prepared could commit below the GC
// threshold of the right shard.
bool apply_may_absorb(struct apply *self, struct shard_id left, struct shard_id right);
// Returns the epoch of the shard that holds the keys just below `key` here; 0 = none does.
uint64_t apply_epoch_before(const struct apply *self, struct slice key);
// Drops the state and the keys of a closed replica. It stays in the store, without state or keys.
void apply_vacate(struct apply *self, struct shard_id id);

// --- Flattening ---
// Replaces the spaces of merged shards with one copy of their results.
// Invariants: it changes only where this store keeps outcomes and records, never their values. A
//             store has at most one unfinished copy, which splits and merges do not interrupt.
// Ownership:  the progress belongs to the apply, and a restart discards it.

enum apply_flatten_step {
    APPLY_FLATTEN_IDLE,
    APPLY_FLATTEN_MORE,
    APPLY_FLATTEN_FLUSH,  // there may be more, and a flush would free much space
};

// Copies up to `count_max` ids. On a full disk, it copies only merges whose results have expired.
enum apply_flatten_step apply_flatten(struct apply *self, uint32_t count_max, bool has_room);
