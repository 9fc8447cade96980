// SPDX-License-Identifier: Apache-2.0
// apply_reshape.h - applies RESHAPE, by which a recovered replica takes its place in the shard map.
// Invariants: the epoch only grows, and the range only shrinks.
// Ownership:  as in apply.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md "Choosing the ranges"
#pragma once

#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_internal.h"

// INVALID_ARGUMENT: the entry would break an invariant, and has no effect.
NODISCARD enum status apply__reshape(struct apply *self, struct apply_shard *shard,
                                     const struct shard_reshape *reshape, struct hlc_ts now);
void apply__abort_prepared(struct apply *self, struct apply_shard *shard, struct hlc_ts now);
