// SPDX-License-Identifier: Apache-2.0
// node_tombstones.h - drops the Raft log's tombstones of shards that no longer exist.
// Invariants: a tombstone goes only when no catalog version from the floor on, no local SPLIT and
//             no split request can bring its shard back.
// Ownership:  the core owns the list of tombstones to drop.
// Thread:     the shard loop.
// See:        docs/internals/protocols/replication.md; tests/sim/tombstones_test.c
#pragma once

#include "controlplane/node/node_core.h"

enum {
    NODE_TOMBSTONES_RECENT_IDS = 8192,  // keep theirs, since splits in progress use such ids
    NODE_TOMBSTONES_BATCH = 256,
};

// Returns whether tombstones wait for this flush.
bool node_tombstones_flush_begin(struct node_core *core);
void node_tombstones_flush_done(struct node_core *core, bool flushed);
// Drops some of those whose flush has succeeded.
void node_tombstones_drop_batch(struct node_core *core);
// Returns whether the catalog is older than one by which tombstones were dropped.
bool node_tombstones_catalog_is_stale(struct node_core *core);
// Returns whether the id may have had a tombstone here. The catalog must not be stale.
bool node_tombstones_may_be_dropped(const struct node_core *core, struct shard_id shard);
