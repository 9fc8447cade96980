// SPDX-License-Identifier: Apache-2.0
// scenarios.h - runs the scenarios below through the phases of a run.
// Invariants: none starts before the cluster is at its newest version.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "tests/sim/backup_log.h"
#include "tests/sim/clients_reads.h"
#include "tests/sim/read_policy.h"
#include "tests/sim/real_time.h"
#include "tests/sim/resharding.h"
#include "tests/sim/restores.h"
#include "tests/sim/swaps.h"
#include "tests/sim/writers.h"

struct sim_scenarios {
    struct sim_event start;
    bool started;
    struct sim_actor resharding;
    struct sim_actor read_policy;
    struct sim_reads reads;
    struct sim_restores restores;
    struct sim_swaps swaps;
    struct real_time real_time;
    struct sim_writers writers;
    struct sim_backup_log backup_log;
};

void sim_scenarios_deinit(struct sim_world *world);
void sim_scenarios_start(struct sim_world *world);
// Requires the healed cluster to reach the placement that its settings and policies ask for.
void sim_scenarios_settle(struct sim_world *world);
// Needs stores with all versions, and the results of sim_effects_audit.
void sim_scenarios_audit(struct sim_world *world);
