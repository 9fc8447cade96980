// SPDX-License-Identifier: Apache-2.0
// archive.h - compactions at any time, and a store that never removes as their judge.
// Invariants: a version enters the archive when the first replica moves its frontier past it; what
//             counts of the archive is what counts of each replica.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Retention"; docs/internals/protocols/retention.md
#pragma once

#include "tests/sim/node.h"
#include "txn/apply/apply_sweep.h"

enum { SIM_ARCHIVE_SHARDS_MAX = 256 };

struct sim_archive {
    struct sim_event compaction;  // first
    struct sim_world *world;
    struct prng prng;
    struct engine *store;
    struct hlc_ts archived[SIM_ARCHIVE_SHARDS_MAX];  // by the id of the shard
    struct hlc_ts seen[SIM_NODES_MAX][SIM_ARCHIVE_SHARDS_MAX];
    uint64_t seen_epoch[SIM_NODES_MAX][SIM_ARCHIVE_SHARDS_MAX];
    struct hlc_ts merged[SIM_ARCHIVE_SHARDS_MAX];  // the latest merge that `archived` covers
    struct apply_sweep *sweeps[SIM_NODES_MAX];     // under way
    struct sim_node *node;                         // that is being looked at
    uint64_t dropped;                              // by compactions
    uint64_t garbage;                              // at the latest check after the run
    bool ended;
};

void sim_archive_init(struct sim_archive *self, struct sim_world *world);
void sim_archive_deinit(struct sim_archive *self);
void sim_archive_start(struct sim_archive *self);
// Judges the replicas of a node whose frontiers have moved.
void sim_archive_turn(struct sim_archive *self, struct sim_node *node);
// Ends the sweep of a node whose core is about to go. That of one that fell is only forgotten.
void sim_archive_lost(struct sim_archive *self, struct sim_node *node, bool fell);
// Waits until the silent shards have nothing but their live rows left, and ends the compactions.
void sim_archive_finish(struct sim_archive *self);
// Afterwards: gives each store all its versions back, for an audit.
void sim_archive_give_back(struct sim_archive *self);
