// SPDX-License-Identifier: Apache-2.0
// fleet_recovery.h - unsafe recovery in a fleet, as the Admin service runs it.
// Invariants: nothing changes before fleet_confirm.
// Ownership:  a plan begins zeroed, may be used again, and ends with fleet_plan_deinit.
// Thread:     one.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "controlplane/node/recovery/node_recovery.h"
#include "tests/sim/fleet.h"

struct fleet_plan {
    struct node_plan plan;  // first
    uint32_t through;
    bool ended;
    struct err result;
};

// Starts to plan for the shard, or with SHARD_CATALOG for the cluster.
void fleet_plan_start(struct fleet *self, uint32_t through, struct shard_id shard,
                      const struct catalog_gone *gone, struct fleet_plan *out);
// Does so, and runs the fleet until the plan is made.
enum status fleet_plan(struct fleet *self, uint32_t through, struct shard_id shard,
                       const struct catalog_gone *gone, struct fleet_plan *out);
void fleet_plan_deinit(struct fleet_plan *self);
uint32_t fleet_plan_count(const struct fleet_plan *self, enum node_fate fate);
// Returns NULL if the plan does not cover the key.
const struct node_range *fleet_plan_range(const struct fleet_plan *self, struct slice key);

// Gives the order. For the cluster, the fleet does not run.
enum status fleet_confirm(struct fleet *self, const struct fleet_plan *plan);
// Returns whether, as far as the node knows, every order has been carried out.
bool fleet_is_recovered(struct fleet *self, uint32_t node);
