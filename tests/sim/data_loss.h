// SPDX-License-Identifier: Apache-2.0
// data_loss.h - a node finds its data store corrupt, and restarts with an empty one.
// Invariants: it happens only where the daemon would do so, and within the damage budget.
// Ownership:  the node owns its stores.
// Thread:     confined to the world.
// See:        controlplane/node/recovery/node_recovery.h
#pragma once

#include "tests/sim/node.h"

// Returns a running node that must crash and will lose its store, or NULL.
struct sim_node *sim_data_loss_draw(struct sim_world *world, struct prng *prng);
// Called during a start, once the log is open. Replaces a lost store.
void sim_data_loss_boot(struct sim_node *node);
