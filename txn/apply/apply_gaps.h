// SPDX-License-Identifier: Apache-2.0
// apply_gaps.h - the clock by which a shard's outcomes and transaction records age.
// Invariants: it depends on the log alone, never goes back, and never leads the shard's timestamp.
//             Outside homes, it is that timestamp.
// Ownership:  its state is the shard's `held.gaps`.
// Thread:     the shard loop.
// See:        docs/internals/protocols/isolated-regions.md; tests/sim/isolation_test.c
#pragma once

#include "txn/apply/apply_internal.h"

// Returns the gaps as of an entry at `now`.
struct command_gaps apply__gaps_at(const struct apply *self, const struct apply_shard *shard,
                                   struct hlc_ts now);
// Returns the aging clock as of an entry at `now`, which is not below the shard's timestamp.
struct hlc_ts apply__aging(const struct apply *self, const struct apply_shard *shard,
                           struct hlc_ts now);
// Moves the shard's timestamp to an applied entry. Changed gaps go into the batch.
void apply__advance(struct apply *self, struct apply_shard *shard, struct hlc_ts now);
