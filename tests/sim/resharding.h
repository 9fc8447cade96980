// SPDX-License-Identifier: Apache-2.0
// resharding.h - splits by size and automatic merges.
// Invariants: a healed cluster splits every oversized shard, and merges all cold ones again.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

struct sim_world;

void sim_resharding_start(struct sim_world *world);
void sim_resharding_settle(struct sim_world *world);
