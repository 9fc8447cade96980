// SPDX-License-Identifier: Apache-2.0
// clients_merges.h - merges near bounds, near overflow, of mixed types and with TTLs.
// Invariants: the history of each key passes merge_checker.h.
// Ownership:  the world owns the workload.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Merges"
#pragma once

#include "tests/sim/actor.h"
#include "tests/sim/merge_checker.h"

enum {
    SIM_MERGE_CLIENTS = 3,
    SIM_MERGE_KEYS = 48,
    SIM_MERGE_OPS_MAX = SIM_MERGE_KEYS * MERGE_HISTORY_OPS_MAX
};

struct sim_merge_client {
    struct sim_actor actor;  // first
    struct merge_op *op;     // under way
    bool aborts;             // it carries a condition that cannot hold
    bool retries;            // the next call is the same again
};

struct sim_merges {
    struct sim_merge_client clients[SIM_MERGE_CLIENTS];
    struct merge_history keys[SIM_MERGE_KEYS];
    uint32_t receipt_shards[SIM_MERGE_OPS_MAX];
    uint16_t count;  // of operations
};

void sim_merges_init(struct sim_world *world);
void sim_merges_deinit(struct sim_world *world);
// Starts the clients if the plan has this workload.
void sim_merges_start(struct sim_world *world);
// Checks every answer against the stores; a violation fails the run.
void sim_merges_audit(struct sim_world *world);
