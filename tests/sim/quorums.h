// SPDX-License-Identifier: Apache-2.0
// quorums.h - decides whether losing a set of nodes stays within the fault model.
// Invariants: wiped and damaged nodes always count as lost.
// Ownership:  reads the world and keeps nothing.
// Thread:     confined to the world.
// See:        tests/sim/exemptions.md
#pragma once

#include "controlplane/catalog/catalog.h"

struct sim_world;

// Returns whether every group keeps a quorum and its data without the nodes in `lost` (bit =
// position), in each configuration that is in effect or is being confirmed.
bool sim_quorums_survive(const struct sim_world *world, const struct catalog *newest,
                         uint32_t lost);
