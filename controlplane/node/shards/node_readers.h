// SPDX-License-Identifier: Apache-2.0
// node_readers.h - what the policies of keyspaces mean for follower reads on this node.
// Invariants: see docs/internals/protocols/follower-reads.md.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        tests/sim/outage_reads_test.c
#pragma once

#include "controlplane/node/clock/node_clock.h"
#include "controlplane/node/shards/node_lane.h"

struct node_readers_config {
    struct node_core *core;  // only to call health/
    struct catalog *catalog;
    const struct node_clock *clock;
    const char *region;  // of this node
    struct node_task *task;
};

struct node_readers *node_readers_create(struct node_lane *lane,
                                         const struct node_readers_config *config);
void node_readers_destroy(struct node_readers *self);
// Starts the task if a keyspace has a maximum read age.
void node_readers_check(struct node_readers *self);
// Returns whether the key's keyspace has read regions.
bool node_readers_has_read_replicas(const struct node_readers *self, struct slice key);

// These implement the callbacks of the same names in the gateway, router and participant.
bool node_readers_is_partitioned(const struct node_readers *self, struct shard_id shard);
bool node_readers_is_local_reader(const struct node_readers *self,
                                  const struct shard_descriptor *shard, struct node_id node);
struct participant_read_age node_readers_read_age(const struct node_readers *self,
                                                  struct slice key);
