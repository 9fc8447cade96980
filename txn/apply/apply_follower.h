// SPDX-License-Identifier: Apache-2.0
// apply_follower.h - what a shard's leader must propose for the keyspace's followers.
// Ownership:  results are views until the shard's next entry.
// Thread:     the shard loop.
// See:        docs/internals/protocols/followers.md; tests/unit/txn/apply/apply_follower_test.c
#pragma once

#include "txn/apply/apply.h"
#include "txn/command/command_retain.h"

const struct command_held *apply_held(struct apply *self, struct shard_id id);
// Returns whether the shard has a record that its next retention entry would remove as expired.
bool apply_follower_has_expired(struct apply *self, struct shard_id id, struct hlc_ts now);
// Returns whether it is worth an entry to replace the shard's hold with the first shard's.
bool apply_hold_is_due(struct apply *self, struct shard_id id, const struct command_hold *first,
                       uint64_t retention_us);
