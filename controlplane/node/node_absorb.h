// SPDX-License-Identifier: Apache-2.0
// node_absorb.h - a node's part in a merge, from the CEDE on.
// Invariants: nothing is stored: the replicas and the catalog show what remains to be done.
// Ownership:  the core owns the state.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "controlplane/node/node_core.h"

// node_merge.c
void node_core__absorb_create(struct node_core *self);
// Call it after the router is destroyed.
void node_core__absorb_destroy(struct node_core *self);
// Proposes ABSORBs, reports to the catalog, and removes the replicas of merged shards.
void node_core__advance_merges(struct node_core *self);
void node_core__advance_merges_soon(struct node_core *self);
enum status node_core__may_cede(void *ctx, const struct replica *replica,
                                struct participant_cede *out, struct err *err);
void node_core__on_ceded(void *ctx, struct shard_id shard);
void node_core__on_absorbed(void *ctx, const struct shard_descriptor *left, struct shard_id right);

// node_retire.c
// Notes a merged shard that has a log or a state here, but no open replica.
void node_core__note_absorbed(struct node_core *self, struct shard_id shard);
// Removes what this node has of merged shards. Returns whether some of it has to stay for now.
bool node_core__retire_absorbed(struct node_core *self);
