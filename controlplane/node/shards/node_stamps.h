// SPDX-License-Identifier: Apache-2.0
// node_stamps.h - when this node may assign unique timestamps in a record keyspace.
// Invariants: they are above all that earlier users of its slot can still commit, and at most
//             NODE_STAMPS_WINDOW_US above the keyspace's mark.
// Ownership:  the core owns one small entry for each record keyspace that it has led a write in.
// Thread:     the shard loop.
// See:        docs/internals/protocols/strict-keyspaces.md; tests/sim/records_test.c
#pragma once

#include "controlplane/node/node_core.h"

// All nodes must agree on this.
enum { NODE_STAMPS_WINDOW_US = 5000000 };

struct node_stamp_table {
    struct node_stamps *by_keyspace;
    uint64_t paid_ns;  // the node has used its share of unique timestamps until then
    bool stopped;
};

// Implements participant_config.may_stamp.
const char *node_core__may_stamp(void *ctx, uint32_t keyspace, struct replica_slot *out);
// Call it when the catalog has changed.
void node_core__stamps_refresh(struct node_core *core);
// Call it before the gateway is destroyed.
void node_core__stamps_deinit(struct node_core *core);
