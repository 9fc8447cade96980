// SPDX-License-Identifier: Apache-2.0
// shard_merges.h - an operator that merges shards at random, and cancels some of the merges.
// Invariants: in the end no merge is in progress, and no node has a replica of a merged shard.
// Ownership:  the world owns it.
// Thread:     one.
// See:        tests/sim/README.md "Splits"
#pragma once

#include "dataplane/base/prng.h"
#include "tests/sim/clients.h"

struct sim_shard_merges {
    struct sim_event step;
    struct prng prng;
    struct sim_call call;
};

void sim_shard_merges_init(struct sim_world *world);
void sim_shard_merges_deinit(struct sim_world *world);
void sim_shard_merges_start(struct sim_world *world);
// Returns whether the catalog shows no merge in progress, and no node has a ceded replica.
bool sim_shard_merges_are_done(const struct sim_world *world);
