// SPDX-License-Identifier: Apache-2.0
// node_stamps.h - when this node may assign unique timestamps in a record keyspace.
// Invariants: they are above all that earlier users of its slot can still commit, and at most
//             NODE_STAMPS_WINDOW_US above the keyspace's mark.
// Ownership:  it keeps one small entry for each record keyspace that it has led a write in.
// Thread:     the shard loop.
// See:        docs/internals/protocols/strict-keyspaces.md; tests/sim/records_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/shards/node_lane.h"

// All nodes must agree on this.
enum { NODE_STAMPS_WINDOW_US = 5000000 };

struct node_stamps_config {
    struct catalog *catalog;
    struct hlc_clock *hlc;
};

struct node_stamps *node_stamps_create(struct node_lane *lane,
                                       const struct node_stamps_config *config);
void node_stamps_destroy(struct node_stamps *self);
// Implements participant_config.may_stamp.
const char *node_stamps_admit(struct node_stamps *self, uint32_t keyspace,
                              struct replica_slot *out);
// Call it when the catalog has changed.
void node_stamps_refresh(struct node_stamps *self);
// Call it before the gateway is destroyed.
void node_stamps_stop(struct node_stamps *self);
