// SPDX-License-Identifier: Apache-2.0
// apply_fence.h - how entries change the fence of a shard, and are checked against it.
// Invariants: only the log changes a fence, so it is the same on all replicas at one index.
// Ownership:  arguments are borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/restore.md; tests/sim/fence_test.c
#pragma once

#include "txn/apply/apply.h"

struct apply_shard;

// PERMISSION_DENIED: another restore or run holds the shard. ABORTED_RETRY: the fence is raised,
// but transactions are still prepared. The caller stores the fence.
NODISCARD enum status apply__fence_order(struct apply_shard *shard, const struct log_entry *entry);
void apply__fence_absorb(struct command_fence *left, const struct command_fence *right);
// Drops the gaps that gc has passed.
void apply__fence_trim(struct command_held *held);
