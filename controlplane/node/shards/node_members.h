// SPDX-License-Identifier: Apache-2.0
// node_members.h - drives the membership changes of the shards led here, and reports them.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/replication.md
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/host/node_task.h"
#include "controlplane/node/shards/node_lane.h"
#include "controlplane/operations/operations.h"
#include "dataplane/replica/replica_members.h"

// The progress of a membership change of a shard that this node leads.
struct node_watch {
    struct shard_id shard;
    struct replica_members_progress progress;
    uint64_t report_due_ns;  // when the next report may go to the catalog
};

struct node_members_config {
    struct node_core *core;  // only to call recovery/
    const struct catalog *catalog;
    const struct operations *operations;
    struct node_task *task;
};

struct node_members *node_members_create(struct node_lane *lane,
                                         const struct node_members_config *config);
void node_members_destroy(struct node_members *self);

// Call it when a shard may have a change to make or to report.
void node_members_watch(struct node_members *self, struct shard_id shard);
// Returns NULL unless this node is changing the shard's members.
const struct node_watch *node_members_find(const struct node_members *self, struct shard_id shard);
const struct node_watch *node_members_watches(const struct node_members *self, uint32_t *out_count);
