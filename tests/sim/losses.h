// SPDX-License-Identifier: Apache-2.0
// losses.h - majorities that are lost for good and recovered, and the keyspace's erasure in the
// end.
// Invariants: no loss without plan.disasters; two nodes are lost only when a living replica
//             holds all that each shard has committed, so every judge stays in force.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Faults"
#pragma once

#include "controlplane/node/recovery/node_recovery.h"
#include "tests/sim/clients.h"

struct sim_losses {
    struct node_plan plan;  // first
    struct sim_world *world;
    struct prng prng;
    struct sim_event step;
    struct sim_call call;
    struct sim_node *planner;  // NULL = no plan is being made
    const struct node_core *planner_core;
    uint32_t disasters;
    uint32_t crashes;           // in the current wait for the erasure
    uint64_t keyspace_version;  // the highest that the erasure has seen
    uint64_t recoveries;        // that were ordered
};

void sim_losses_init(struct sim_losses *self, struct sim_world *world);
void sim_losses_deinit(struct sim_losses *self);
void sim_losses_start(struct sim_losses *self);
// Tells whether every shard has a majority among the nodes that exist.
bool sim_losses_are_recovered(struct sim_world *world);
// Counts as lost the nodes that were wiped, and those at the positions in `lost`.
bool sim_losses_has_majority(const struct sim_world *world, const struct shard_descriptor *shard,
                             uint32_t lost);
// Returns whether the shard has lost its quorum for good.
bool sim_losses_needs_recovery(const struct sim_world *world, const struct shard_descriptor *shard);
// Tells whether a node runs that has given its place up. A process would have stopped itself.
bool sim_losses_has_outcast(const struct sim_world *world);
bool sim_losses_is_outcast(const struct sim_node *node);
// Deletes, restores, deletes and erases the keyspace while nodes crash. Nothing of it may be left.
void sim_losses_erase(struct sim_losses *self);
