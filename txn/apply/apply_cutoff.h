// SPDX-License-Identifier: Apache-2.0
// apply_cutoff.h - the shard's cutoff, which refuses commits that rely on an outdated schema, or
// that change a collection without having passed a gateway's guard.
// Invariants: it never falls. A shard has none until it meets an order or refuses a commit. Every
//             decision follows from the entry and the shard's state, so replicas agree on it.
// Thread:     the shard loop.
// See:        docs/internals/protocols/schema-changes.md; tests/unit/txn/apply/apply_cutoff_test.c
#pragma once

#include "txn/command/command_fence.h"
#include "txn/lock/lock_table.h"

// Returns zero if a new commit or prepare is admitted at `now`. Otherwise returns the lowest
// `schema_at` to try next; a shard without a cutoff must then take `now` as its first.
struct hlc_ts apply_cutoff_refusal(const struct command_fence *fence, struct slice commit,
                                   struct hlc_ts schema_at, struct hlc_ts now,
                                   uint32_t entry_version);
// Returns whether a prepared transaction would have been refused by this cutoff.
bool apply_cutoff_waits(const struct lock_table *locks, struct hlc_ts cutoff);
// Notes that schemas may have changed at `ts`. Returns whether the fence must be stored.
bool apply_cutoff_invalidate(struct command_fence *fence, struct hlc_ts ts);
