// SPDX-License-Identifier: Apache-2.0
// node_status.h - asks the replicas of a shard for their status, and answers such requests.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/shards/node_lane.h"
#include "dataplane/replica/replica_members.h"

// One node's report on its replica of a shard.
struct node_replica_status {
    struct node_id node;
    bool present;
    struct replica_frontiers frontiers;
};

// The leader's report on the members.
struct node_members_status {
    struct node_id leader;  // 0 = no leader answered
    uint64_t term;
    uint64_t config_epoch;     // in use
    uint64_t committed_epoch;  // of the latest that is committed
    uint64_t last;             // of its log
    uint32_t count;
    struct shard_replica members[SHARD_MEMBERS_MAX];
    uint64_t matches[SHARD_MEMBERS_MAX];  // how far each one's log is known to equal the leader's
    struct replica_members_progress progress;
    uint64_t waited_ms;  // in the step of the progress
};

enum { NODE_STATUS_NODES_MAX = SHARD_MEMBERS_MAX + SHARD_REPLICAS_MAX };

// Asks every replica of a shard, the nodes that are to hold one and some others for its frontiers;
// ends after 500 ms with those that answered.
struct node_status_call {
    struct shard_id shard;
    uint32_t other_count;
    struct node_id others[SHARD_REPLICAS_MAX];
    void (*done)(struct node_status_call *self, const struct node_replica_status *items,
                 uint32_t count);
    struct node_members_status members;  // out, of the leader of the highest term that answered
    // private
    uint64_t id;
    uint64_t deadline_ns;
    uint32_t expected;
    uint32_t count;
    struct node_replica_status items[NODE_STATUS_NODES_MAX];
    struct node_status_call *next;
};

struct node_status_config {
    const struct catalog *catalog;
    const struct support *support;
    struct buf *scratch;
};

struct node_status *node_status_create(struct node_lane *lane,
                                       const struct node_status_config *config);
void node_status_destroy(struct node_status *self);
// See node_core_shard_status.
NODISCARD enum status node_status_ask(struct node_status *self, struct node_status_call *call);
NODISCARD enum status node_status_on_message(struct node_status *self, struct node_id from,
                                             struct slice body);
