// SPDX-License-Identifier: Apache-2.0
// node_controller.h - a node's rounds of repair and balancing: it hands leaderships over, and runs
// the placement controller while it leads the catalog.
// Invariants: one proposal of the controller is in progress at a time.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        controlplane/operations/README.md; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/node/node_heartbeat.h"
#include "controlplane/node/node_quota.h"

struct node_controller;

struct node_controller_config {
    struct node_core *core;  // only to call homes/, and to request a flush
    const struct catalog *catalog;
    struct operations *operations;
    struct node_heartbeats *heartbeats;  // there are no rounds unless they run
    struct node_quotas *quotas;
    struct node_clock *clock;
    const struct node_disk *disk;
    struct node_task *task;
};

struct node_controller *node_controller_create(struct node_lane *lane,
                                               const struct node_controller_config *config);
void node_controller_destroy(struct node_controller *self);
// Brings the next round forward.
void node_controller_run_soon(struct node_controller *self);
// Call it when this node has become the leader of a shard.
void node_controller_on_elected(struct node_controller *self);
