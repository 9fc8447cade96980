// SPDX-License-Identifier: Apache-2.0
// restores.h - in-place restores, which fence the keyspace of all other workloads.
// Invariants: no client commits or reads within a restore, and every restore can finish.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "tests/sim/actor.h"
#include "tests/sim/fence_driver.h"

enum { SIM_RESTORES_MAX = 8 };

struct sim_restores {
    struct sim_actor actor;  // first
    enum { SIM_RESTORE_IDLE, SIM_RESTORE_RAISING, SIM_RESTORE_WRITING, SIM_RESTORE_LIFTING } phase;
    struct command_restore run;
    uint32_t written;  // shards
    struct sim_fence_driver driver;
    uint32_t count;  // finished
    struct command_gap gaps[SIM_RESTORES_MAX];
};

// Returns the key in a shard that restore n sets to the byte n.
struct slice sim_restored_key(const struct sim_world *world, uint32_t shard,
                              uint8_t out[SIM_KEY_SIZE]);

void sim_restores_start(struct sim_world *world);
void sim_restores_deinit(struct sim_world *world);
// Waits for a restore in progress. Returns false if the run has failed.
bool sim_restores_finish(struct sim_world *world);
void sim_restores_audit(struct sim_world *world);
