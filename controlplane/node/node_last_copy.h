// SPDX-License-Identifier: Apache-2.0
// node_last_copy.h - keeps outdated rows while a recovery may need them.
// Invariants: what it keeps never blocks a reachable shard.
// Ownership:  the replicas and the remnants are those of the core.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md "Last copies"; tests/sim/last_copy_test.c
#pragma once

#include "controlplane/node/node_core.h"

// Returns whether the replica of a shard that has moved or was merged away must stay for now.
bool node_last_copy_must_stay(const struct node_core *core, struct shard_id shard);
// Turns a replica that has to go into a remnant, if it has keys of a later shard that lacks a
// quorum. Returns false if that has to wait for a flush.
bool node_last_copy_save(struct node_core *core, struct shard_id shard);
uint32_t node_last_copy_remnant_count(const struct node_core *core);
// Removes the remnants whose keys all have a quorum elsewhere.
void node_last_copy_drop_remnants(struct node_core *core);
