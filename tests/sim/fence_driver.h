// SPDX-License-Identifier: Apache-2.0
// fence_driver.h - runs jobs of txn/fence on a simulated node, which may crash meanwhile.
// Invariants: at most one job runs, and only on the boot of the node that it was bound to.
// Ownership:  the caller owns the struct, and does not move it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "txn/fence/fence.h"

struct sim_node;

struct sim_fence_driver {
    struct fence_job *job;  // NULL = none
    bool is_waiting;
    struct sim_node *node;
    uint64_t node_started_ns;
};

void sim_fence_bind(struct sim_fence_driver *self, struct sim_node *node);
// Returns whether the node has stopped since it was bound.
bool sim_fence_is_lost(const struct sim_fence_driver *self);
// Takes the keyspace, goal, order and random number from `config`.
void sim_fence_begin(struct sim_fence_driver *self, struct fence_config config, uint64_t budget_ns);
// Returns true once, when the job has ended. Drops the job then, and if the node is lost.
bool sim_fence_poll(struct sim_fence_driver *self, struct fence_result *out_result);
void sim_fence_drop(struct sim_fence_driver *self);
