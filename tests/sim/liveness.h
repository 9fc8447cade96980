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

// Only `what` and `condition` are required.
struct sim_wait {
    const char *what;
    bool (*condition)(struct sim_world *world);
    // Workloads or retries keep writing, so new commands are not progress.
    bool under_load;
    // A counter that rises as the condition comes closer.
    uint64_t (*progress)(struct sim_world *world);
    // The length of a product timeout that is pending now, or 0. It excuses that much silence.
    uint64_t (*pending_timeout_ns)(struct sim_world *world);
    // Advances the simulation between two tests of the condition.
    void (*step)(struct sim_world *world);
};

// The state of the current wait.
struct sim_liveness {
    struct sim_wait wait;
    bool is_met;
    uint64_t sampled_ns;
    uint64_t progress_ns;
    uint64_t excused_ns;  // the last progress, or the end of a timeout after it
    uint64_t progress;
    struct sim_shard_progress shards[SIM_CHECK_SHARDS_MAX];
};

// Runs the simulation until the condition holds. Returns false if the run has failed.
bool sim_await_with(struct sim_world *world, struct sim_wait wait);
bool sim_await(struct sim_world *world, bool (*condition)(struct sim_world *world),
               const char *what);
