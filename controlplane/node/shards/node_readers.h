// SPDX-License-Identifier: Apache-2.0
// node_readers.h - what the policies of keyspaces mean for follower reads on this node.
// Invariants: see docs/internals/protocols/follower-reads.md.
// Ownership:  `ctx` is the core.
// Thread:     the shard loop.
// See:        tests/sim/outage_reads_test.c
#pragma once

#include "controlplane/node/node_core.h"

// As in gateway_config.
bool node_core__is_partitioned(void *ctx, struct shard_id shard);
// Returns whether the key's keyspace has read regions.
bool node_core__has_read_replicas(const struct node_core *self, struct slice key);
bool node_core__is_local_reader(void *ctx, const struct shard_descriptor *shard,
                                struct node_id node);
struct participant_read_age node_core__read_age(void *ctx, struct slice key);
void node_core__read_age_on_time(void *ctx);
// Starts the task if a keyspace has a maximum read age.
void node_core__read_age_check(struct node_core *self);
