// SPDX-License-Identifier: Apache-2.0
// sectors.h - bad sectors in the log segments of simulated nodes.
// Invariants: a node has at most one at a time.
// Ownership:  keeps no state.
// Thread:     one.
// See:        tests/sim/README.md; tests/sim/disk/sim_dir.h
#pragma once

#include "tests/sim/node.h"

// Gives every running node a bad sector in its metadata or flushed entries. These have another
// copy on the node, so no fault budget applies and no replica may become damaged.
void sim_sectors_break_all(struct sim_world *world, struct prng *prng);
// Corrupts a sector of any record of a stopped node. Returns false if it has no segments.
bool sim_sectors_break_any(struct sim_node *node, struct prng *prng);
// Returns whether the node has ever had a bad sector.
bool sim_sectors_were_broken(const struct sim_node *node);
// Ends the fault after the node has refused to start. Returns false if there was none.
bool sim_sectors_heal(struct sim_node *node);
