// SPDX-License-Identifier: Apache-2.0
// replay.h - applies the committed logs again, to check that only the log determines the state.
// Invariants: writes only to its own stores, and has its own random stream.
// Ownership:  borrows the entries that the checks have recorded.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Checkers"
#pragma once

struct sim_world;

// Fails the world if two replays differ, or if they differ from a digest of the replicas.
void sim_replay_check(struct sim_world *world);
