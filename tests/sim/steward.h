// SPDX-License-Identifier: Apache-2.0
// steward.h - the operator of worlds in which the driver runs: settings, drains and decommissions.
// Invariants: it does nothing without plan.operates; one command at a time; when the faults
//             end, it takes back what is still ordered.
// Ownership:  the world owns the steward.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Faults"
#pragma once

#include "tests/sim/clients.h"

struct sim_steward {
    struct sim_world *world;
    struct prng prng;
    struct sim_event step;
    struct sim_call call;
    bool last_client_done;
};

void sim_steward_init(struct sim_steward *self, struct sim_world *world);
void sim_steward_deinit(struct sim_steward *self);
void sim_steward_start(struct sim_steward *self);
