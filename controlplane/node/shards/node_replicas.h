// SPDX-License-Identifier: Apache-2.0
// node_replicas.h - opens and removes the replicas of a lane, as the catalog places them.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/replication.md
#pragma once

#include "controlplane/node/catalog/node_catalog.h"
#include "controlplane/node/shards/node_lane.h"

struct node_replicas_config {
    struct node_core *core;  // only to call recovery/ and cleanup/
    struct catalog *catalog;
    struct node_catalog *group;
    struct raftlog *log;
};

struct node_replicas *node_replicas_create(struct node_lane *lane,
                                           const struct node_replicas_config *config);
void node_replicas_destroy(struct node_replicas *self);

// Opens, removes and reopens replicas after a change of the catalog.
void node_replicas_place(struct node_replicas *self);
// Makes the next turn reconcile all replicas with the catalog.
void node_replicas_place_again(struct node_replicas *self);
// Gives the state machine the shard's range. Uses `fallback`, which may be NULL, if the catalog
// lacks the shard.
void node_replicas_describe(struct node_replicas *self, struct shard_id shard,
                            const struct shard_descriptor *fallback);
// Implements replica_table_config.wanted.
const struct shard_descriptor *node_replicas_wanted(struct node_replicas *self,
                                                    struct shard_id shard, uint64_t incarnation);
// Returns whether `at` proves that this incarnation of the local replica is gone for good.
bool node_replicas_is_removed(const struct node_replicas *self, const struct shard_descriptor *at,
                              uint64_t incarnation);
struct log_bounds node_replicas_bounds(const struct node_replicas *self, struct shard_id shard);
// Returns whether a replica that belongs here stays closed because its log is corrupt.
bool node_replicas_has_refused(const struct node_replicas *self);
// Returns whether the removal of a replica waits for a flush.
bool node_replicas_removal_waits(const struct node_replicas *self);
void node_replicas_flush_done(struct node_replicas *self);
