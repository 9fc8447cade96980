// SPDX-License-Identifier: Apache-2.0
// read_policy.h - sets the maximum read age, and changes the read regions at random.
// Invariants: a healed cluster has the learners that the last policy asks for, and no others.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

struct sim_world;

void sim_read_policy_start(struct sim_world *world);
void sim_read_policy_settle(struct sim_world *world);
