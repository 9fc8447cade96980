// SPDX-License-Identifier: Apache-2.0
// node_streams.h - connects watches and outbox subscriptions to the replicas that feed them.
// Ownership:  it creates the lane's `changes`; all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/shards/node_lane.h"
#include "txn/subscription/subscription.h"
#include "txn/watch/watch.h"

struct node_streams;

struct node_streams_config {
    struct catalog *catalog;
    struct hlc_clock *hlc;
    struct support *support;
    uint64_t memory_mb;  // these three are as in node_core_config
    struct changes_limits changes;
    struct dispatch_limits dispatch;
    // Takes a message that this node has sent to itself.
    enum status (*deliver)(void *ctx, enum peer_message_type type, struct slice body);
    void *ctx;
};

// The replicas' side outlives the router, and needs the lane's table.
struct node_streams *node_streams_create(struct node_lane *lane,
                                         const struct node_streams_config *config);
void node_streams_destroy(struct node_streams *self);
// The clients' side runs only while the gateway exists.
void node_streams_start(struct node_streams *self);
void node_streams_stop(struct node_streams *self);

struct dispatch *node_streams_dispatch(const struct node_streams *self);
struct subscriptions *node_streams_subscriptions(struct node_streams *self);
struct watches *node_streams_watches(struct node_streams *self);
