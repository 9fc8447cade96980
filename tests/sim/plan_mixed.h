// SPDX-License-Identifier: Apache-2.0
// plan_mixed.h - draws the version, features and faults of a run.
// Invariants: every run ends at the newest version; of any SIM_ALL_FEATURES_ONE_OF
//             consecutive seeds, one has all features.
// Ownership:  values.
// Thread:     pure.
// See:        tests/sim/README.md "Plans"
#pragma once

#include "tests/sim/plan.h"

// The longest that a message takes in a run whose outcomes expire.
#define SIM_DELAY_NS_MAX UINT64_C(500000000)

enum { SIM_ALL_FEATURES_ONE_OF = 10 };

// Completes a plan whose cluster, basic workload, network and storm have been drawn.
void sim_plan_mix(struct sim_plan *self);
