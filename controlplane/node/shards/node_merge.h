// SPDX-License-Identifier: Apache-2.0
// node_merge.h - a node's part in a merge, from the CEDE on.
// Invariants: nothing is stored: the replicas and the catalog show what remains to be done.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "controlplane/node/catalog/node_gossip.h"
#include "controlplane/node/shards/node_lane.h"

struct node_merges_config {
    struct node_core *core;  // only to call recovery/
    struct catalog *catalog;
    const struct node_catalog *group;
    struct node_gossip *gossip;
    struct hlc_clock *hlc;
    const struct support *support;
};

struct node_merges *node_merges_create(struct node_lane *lane,
                                       const struct node_merges_config *config);
void node_merges_destroy(struct node_merges *self);

// Proposes ABSORBs, reports to the catalog, and removes the replicas of merged shards.
void node_merges_advance(struct node_merges *self);
void node_merges_advance_soon(struct node_merges *self);
// Notes a merged shard that has a log or a state here, but no open replica.
void node_merges_note_absorbed(struct node_merges *self, struct shard_id shard);

// These implement callbacks of the participant and the replica table.
enum status node_merges_may_cede(struct node_merges *self, const struct replica *replica,
                                 struct participant_cede *out, struct err *err);
void node_merges_on_absorbed(struct node_merges *self, const struct shard_descriptor *left,
                             struct shard_id right);
