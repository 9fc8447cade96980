// SPDX-License-Identifier: Apache-2.0
// splits.h - an operator that splits shards at random, and the judges of ranges.
// Invariants: no two replicas of a node hold one key; in the end the catalogue shows the ranges
//             that the replicas hold.
// Ownership:  the world owns it.
// Thread:     one.
// See:        tests/sim/README.md "Splits"
#pragma once

#include "controlplane/node/node_core.h"
#include "dataplane/base/prng.h"
#include "tests/sim/node.h"

struct sim_splits {
    struct sim_world *world;
    struct sim_event step;
    struct prng prng;
    struct node_split_call call;
    const struct sim_node *calling;  // NULL = no call is under way
    uint32_t calling_boot;
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

void sim_splits_init(struct sim_splits *self, struct sim_world *world);
void sim_splits_deinit(struct sim_splits *self);
void sim_splits_start(struct sim_splits *self);
// Judges the ranges of a node after its turn.
void sim_splits_check(struct sim_node *node);
// Returns whether the catalogue covers the keyspace with the ranges that all whole replicas hold,
// and each node routes by it.
bool sim_splits_are_settled(const struct sim_world *world);

// Returns a bit for each rare path of a split that this process has taken.
uint32_t sim_splits_paths_reached(void);
void sim_splits_print_paths(uint64_t seed, uint32_t reached);
// Returns the mark of a rare path whose bit is missing, or NULL.
const char *sim_splits_path_missed(uint32_t reached);
