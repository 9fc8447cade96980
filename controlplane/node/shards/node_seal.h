// SPDX-License-Identifier: Apache-2.0
// node_seal.h - seals the shards of deleted keyspaces, and unseals those of restored ones.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/host/node_task.h"
#include "controlplane/node/shards/node_lane.h"

struct node_seal_config {
    const struct catalog *catalog;
    struct node_task *task;
};

struct node_seal *node_seal_create(struct node_lane *lane, const struct node_seal_config *config);
void node_seal_destroy(struct node_seal *self);
void node_seal_turn(struct node_seal *self);
