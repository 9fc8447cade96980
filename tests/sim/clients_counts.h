// SPDX-License-Identifier: Apache-2.0
// clients_counts.h - the load that puts keys into several shards and counts ranges over them.
// Invariants: a count is that of the stores at its snapshot; the snapshot of a strong count holds
//             every commit to its shards that was acknowledged before it began.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md
#pragma once

#include "tests/sim/actor.h"

enum { SIM_COUNTS_MAX = 256 };

struct sim_count {
    uint32_t first;  // shard
    uint32_t last;
    bool strong;
    struct hlc_ts snapshot;
    uint64_t rows;
};

struct sim_counts {
    struct sim_actor actor;  // first
    uint16_t commits;
    uint32_t written;  // a bit for each shard of the commit under way
    struct hlc_ts acknowledged[SIM_SHARDS_MAX];
    uint32_t count;
    struct sim_count counts[SIM_COUNTS_MAX];
};

void sim_counts_init(struct sim_counts *self, struct sim_world *world);
// Judges the counts by what the shards hold; fails the world.
void sim_counts_audit(struct sim_counts *self);
