// SPDX-License-Identifier: Apache-2.0
// clients_grants.h - the load that changes grants and tokens, and sends old commands again.
// Invariants: a command makes one grant or token at most; what has gone at some version of the
//             catalogue is in no later one, on any node; in the end all nodes hold the same.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Grants"
#pragma once

#include "controlplane/catalog/catalog_access.h"
#include "tests/sim/actor.h"

enum { SIM_GRANT_COMMANDS_MAX = 400, SIM_GRANT_USERS = 3 };

struct sim_grant_command {
    struct catalog_access_change change;  // `at` of its grant or token is its position
    uint64_t id;                          // of what it has made; 0 = nothing was seen
    uint64_t made;                        // the version that made it
    uint64_t gone;                        // the lowest version known to lack it; 0 = none
    uint64_t answered;                    // the version of its receipt; 0 = none came
};

struct sim_grants {
    struct sim_actor actor;  // first
    uint32_t count;
    uint32_t asked;  // the position of the command under way
    uint64_t removed;
    struct sim_grant_command commands[SIM_GRANT_COMMANDS_MAX];
};

void sim_grants_init(struct sim_grants *self, struct sim_world *world);
// Tells whether all nodes hold the same grants and tokens, with each acknowledged change, and the
// names of the nodes' certificates. Judges them on the way; fails the world.
bool sim_grants_are_equal(struct sim_world *world);
