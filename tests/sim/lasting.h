// SPDX-License-Identifier: Apache-2.0
// lasting.h - faults that never heal, and the progress that is required in spite of them.
// Invariants: the working nodes stay connected.
// Ownership:  keeps nothing.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Phases of a run"
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct catalog;
struct shard_descriptor;
struct sim_world;

// In some runs, ends the other faults and breaks one link for the rest of the run. Returns whether
// it did.
bool sim_lasting_break_link(struct sim_world *world);
// Returns whether the nodes outside `broken` (bit = position) have a path to each other.
bool sim_lasting_stay_connected(const struct sim_world *world, const struct catalog *catalog,
                                uint32_t broken);
// Returns whether the shard was created on broken nodes, so that its move must wait for them.
bool sim_lasting_never_had_quorum(const struct sim_world *world,
                                  const struct shard_descriptor *shard);
// Fails the run unless moves and merges finish or roll back while the broken nodes stay broken.
bool sim_lasting_await_operations(struct sim_world *world);
// Repairs the broken link if its last detour left before the failure could be detected.
void sim_lasting_reconnect(struct sim_world *world, const struct catalog *catalog, uint32_t leaver);
