// SPDX-License-Identifier: Apache-2.0
// debts.h - stores that fall behind with flushes and compactions, up to a stall.
// Invariants: nothing happens unless the plan asks; a debt outlives crashes, and ends when the
//             clients stop at the latest.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Slow stores"
#pragma once

#include "tests/sim/node.h"

struct sim_debts {
    struct sim_event step;  // first
    struct prng prng;
    uint64_t until_ns[SIM_NODES_MAX];  // 0 = the node has no debt
    uint64_t stalls;
};

void sim_debts_start(struct sim_world *world);
// Ends all debts, and begins no more.
void sim_debts_stop(struct sim_world *world);
bool sim_debts_any(const struct sim_world *world);
