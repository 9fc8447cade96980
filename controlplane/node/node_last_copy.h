// SPDX-License-Identifier: Apache-2.0
// node_last_copy.h - keeps an outdated replica while a recovery may need its keys.
// Invariants: it only delays a removal, and never one that a reachable shard waits for.
// Ownership:  reads the core and keeps nothing.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md; tests/sim/survivors_test.c
#pragma once

#include "controlplane/node/node_core.h"

// Returns whether the replica of a shard that has moved or was merged away must stay for now.
bool node_last_copy_must_stay(const struct node_core *core, struct shard_id shard);
