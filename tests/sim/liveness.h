// SPDX-License-Identifier: Apache-2.0
// liveness.h - the wait that ends each phase of a run, and fails when progress stops.
// Invariants: only a counter that exceeds its highest value in this wait is progress, so work that
//             restarts forever is a stall.
// See:        tests/sim/README.md "Liveness"
#pragma once

#include "tests/sim/checks.h"

enum {
    SIM_STALL_S = 20,      // without progress
    SIM_LIVELOCK_S = 120,  // with progress that leads nowhere
};

struct sim_shard_progress {
    uint64_t last_work;  // index of the latest entry that counts as progress
    uint64_t applied[SIM_NODES_MAX];
    uint64_t snapshot_bytes[SIM_NODES_MAX];
};

// The state of the current wait.
struct sim_liveness {
    bool (*condition)(struct sim_world *world);
    bool is_met;
    uint64_t sampled_ns;
    uint64_t progress_ns;
    uint64_t final_steps;
    struct sim_shard_progress shards[SIM_CHECK_SHARDS_MAX];
};

// Runs the simulation until the condition holds. Returns false if the run has failed.
bool sim_await(struct sim_world *world, bool (*condition)(struct sim_world *world),
               const char *what);
