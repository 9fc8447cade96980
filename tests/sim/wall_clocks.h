// SPDX-License-Identifier: Apache-2.0
// wall_clocks.h - wall clocks that are wrong by hours or days, and how they are healed.
// Invariants: clocks heal to true time, unless such an error has reached an HLC.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Large clock errors"
#pragma once

#include "tests/sim/node.h"

struct sim_wall_clocks {
    int64_t healed_offset_us;  // from true time
};

// Sets the node's wall clock ahead or back by at least an hour.
void sim_wall_clocks_break(struct sim_node *node, struct prng *prng);
// Called when a node has created its core.
void sim_wall_clocks_boot(struct sim_node *node);
// Called after each turn of a node.
void sim_wall_clocks_turn(struct sim_wall_clocks *self, const struct sim_node *node);
