// SPDX-License-Identifier: Apache-2.0
// node_log_rebuild.h - derives a new Raft log from the data store of a single-node cluster.
// Invariants: a node with peers is refused, because it would forget its votes and the entries that
//             it acknowledged. The data store is only read.
// Ownership:  everything is borrowed for the call.
// Thread:     startup, before the core exists.
// See:        docs/how-to/corruption.md; tests/sim/corruption_test.c
#pragma once

#include "storage/raftlog/raftlog.h"

struct node_log_rebuild {
    struct node_id self;
    struct engine *data;
    struct hlc_ts now;  // not below any timestamp that the node has used
};

// Submits a log for each shard that ends at its applied index. Only checks if `log` is NULL.
NODISCARD enum status node_log_rebuild(const struct node_log_rebuild *rebuild, struct raftlog *log,
                                       struct err *err);
