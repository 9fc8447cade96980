// SPDX-License-Identifier: Apache-2.0
// node_data_repair.h - when and how a node may replace its data store with snapshots from peers.
// Invariants: the Raft log is only read, so the node keeps its votes and acknowledged entries.
// Ownership:  everything is borrowed for the call.
// Thread:     the shard loop, or startup.
// See:        docs/internals/protocols/storage.md; tests/sim/corruption_test.c
#pragma once

#include "controlplane/node/node_core.h"

// Returns why the node cannot do without its data store, or NULL if it can.
const char *node_data_repair_obstacle(struct node_core *core);
// Prepares and flushes an empty store, in which every replica that has a log awaits a snapshot.
NODISCARD enum status node_data_repair_begin(struct engine *data, struct raftlog *log);
// Returns whether every replica of this node is complete, so the old store is no longer needed.
bool node_data_repair_is_done(struct node_core *core);
