// SPDX-License-Identifier: Apache-2.0
// node_health.h - which nodes and shards this node can reach now, and what it can serve.
// Invariants: these verdicts inform operators and load balancers; no safety rule depends on them.
// Ownership:  reads the core and keeps nothing.
// Thread:     the shard loop.
// See:        docs/how-to/monitoring.md "gRPC health checks";
//             tests/cluster/monitoring/health_test.py
#pragma once

#include "controlplane/node/node_core.h"

// Returns the time since the node's last message, or since this node's start; 0 for this node.
uint64_t node_health_silence_ns(const struct node_core *self, struct node_id node);
// Returns whether a message of the node came within two seconds and a round trip.
bool node_health_hears(const struct node_core *self, struct node_id node);
// Returns whether a message of the node came so long after that time that it was sent after it.
bool node_health_heard_since(const struct node_core *self, struct node_id node, uint64_t since_ns);

// Lists the other nodes of the cluster. A node that crashed just after the founding may have none
// in its catalog yet, so this includes the founders.
uint32_t node_health_peers(const struct node_core *self, struct node_id out[CATALOG_NODES_MAX]);
bool node_health_is_peer(const struct node_core *self, struct node_id node);

// The nodes that are heard at one moment, for callers that look at many shards.
struct node_hearing {
    struct node_id self;
    uint32_t count;
    struct node_id others[CATALOG_NODES_MAX];
};
void node_health_hearing(const struct node_core *self, struct node_hearing *out);
bool node_hearing_has(const struct node_hearing *self, struct node_id node);
bool node_hearing_has_majority(const struct node_hearing *hearing,
                               const struct shard_descriptor *shard);

// Returns the replica here, or NULL. One that awaits its removal says nothing about the shard.
const struct replica *node_health_replica(const struct node_core *self,
                                          const struct shard_descriptor *shard);
// Returns whether a majority of the shard is heard, and its leader too when a replica is here.
bool node_health_is_led(const struct node_core *self, const struct node_hearing *hearing,
                        const struct shard_descriptor *shard);
// Returns whether it has a majority, and has lacked a leader for no longer than an election takes.
bool node_health_is_electing(const struct node_core *self, const struct node_hearing *hearing,
                             const struct shard_descriptor *shard);
// Returns whether it has no majority, although this node has run long enough to hear one.
bool node_health_is_lost(const struct node_core *self, const struct shard_descriptor *shard);

enum node_health { NODE_SERVES_NOTHING, NODE_SERVES_READS, NODE_SERVES_ALL };

enum node_health node_health(const struct node_core *self);
