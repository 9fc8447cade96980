// SPDX-License-Identifier: Apache-2.0
// apply_range.h - the ranges of shards in the store, and how splits and snapshots change them.
// Invariants: no two shards of a store hold one key.
// Ownership:  as in apply.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/splits.md;
//             docs/internals/protocols/recovery.md "Choosing the ranges"
#pragma once

#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_internal.h"

void apply__range_port(struct state_machine *port);
// Loads the shards that have a record of their range.
void apply__ranges_load(struct apply *self);
void apply__range_load(struct apply *self, struct apply_shard *shard);
// Adds the record of the range to the batch, or its removal.
void apply__range_put(struct apply *self, struct apply_shard *shard);
void apply__range_remove(struct apply *self, struct apply_shard *shard);
// Sets the range of a snapshot, in the batch. Erases lost and gained keys, and absorbed shards.
void apply__rerange(struct apply *self, struct apply_shard *shard, const struct shard_range *range);
// Starts another epoch with a new open space, in the batch.
void apply__range_set(struct apply *self, struct apply_shard *shard,
                      const struct shard_range *range);
// Gives an unused shard the range, and all that `from` knows besides its open space, in the batch.
void apply__inherit(struct apply *self, const struct apply_shard *from, struct apply_shard *to,
                    const struct shard_range *range);

// --- Recovery ---
// Applies RESHAPE, by which a recovered replica takes its place in the shard map.
// Invariants: the epoch only grows, and the range only shrinks.

// INVALID_ARGUMENT: the entry would break an invariant, and has no effect.
NODISCARD enum status apply__reshape(struct apply *self, struct apply_shard *shard,
                                     const struct shard_reshape *reshape, struct hlc_ts now);
void apply__abort_prepared(struct apply *self, struct apply_shard *shard, struct hlc_ts now);
