// SPDX-License-Identifier: Apache-2.0
// writers.h - stamps the commits of all workloads, and checks the writers of every version.
// Invariants: each attempt has its own note, so a stored writer names exactly one attempt.
// Ownership:  the world owns it. It keeps every attempt's payload.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md "Provenance"
#pragma once

#include "tests/sim/clients.h"

struct sim_writers {
    struct sim_attempt *attempts;
    uint32_t count;
    uint32_t capacity;
};

void sim_writers_deinit(struct sim_writers *self);
// Records a commit that is about to start, and stamps it.
void sim_writers_begin(struct sim_call *call);
void sim_writers_end(const struct sim_call *call, const struct router_result *result);
// Needs stores with all versions.
void sim_writers_audit(struct sim_world *world);
