// SPDX-License-Identifier: Apache-2.0
// node_version.h - the cluster version that a node uses, and the protocol that raises it.
// Invariants: the version in use is durable on this node, and only grows.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        tests/unit/controlplane/node/node_migration_test.c
#pragma once

#include "controlplane/node/catalog/node_catalog.h"
#include "controlplane/node/host/node_task.h"
#include "txn/router/router.h"

// The cluster versions that a node stores for its next start.
struct node_versions {
    uint32_t needed;  // peers, and any binary that opens the directory, must support it
    uint32_t known;   // the cluster's, as far as it is known here
};

struct node_upgrade_node {
    struct node_id id;
    bool left_out;
    uint32_t spoken;    // the newest version that it supports; 0 = it has not answered
    uint32_t prepared;  // the version that it has stored as required
    bool lacks;         // what the step needs
};

// Raises the cluster's version to the newest that this binary supports: asks all nodes of the
// catalog, has them prepare, and proposes the command. A migrating node raises it only to
// CLUSTER_VERSION_MIN, and suspends its own attempts for the call.
struct node_upgrade_call {
    const uint32_t *without;  // ids of nodes that are permanently lost, and are not asked
    uint32_t without_count;
    // OK; FAILED_PRECONDITION without a text when nodes lack what `step` needs, see `nodes`; else
    // the catalog's answer.
    void (*done)(struct node_upgrade_call *self, enum status status, struct slice text);
    // read-only
    uint32_t version;
    enum node_upgrade_step { NODE_UPGRADE_ASK, NODE_UPGRADE_PREPARE, NODE_UPGRADE_RAISE } step;
    uint32_t node_count;
    struct node_upgrade_node nodes[CATALOG_RAISE_NODES_MAX];
    uint64_t deadline_ns;  // private
};

struct node_version;

struct node_version_config {
    struct node_id self;
    uint32_t cluster_version;  // these three are as in node_core_config
    uint32_t needed_version;
    uint32_t spoken_version;
    const struct env *env;
    const struct catalog *catalog;
    struct node_catalog *group;
    struct buf *scratch;
    struct node_task *task;
    bool (*is_rebuilding)(void *ctx);  // a migration waits for the rebuilt catalog
    void *ctx;
};

struct node_version *node_version_create(const struct node_version_config *config);
// Call it before the task first runs.
void node_version_set_router(struct node_version *self, struct router *router);
// Cancels an upgrade in progress. Call it after the router is destroyed.
void node_version_stop(struct node_version *self);
void node_version_destroy(struct node_version *self);
// Call it when the catalog has changed.
void node_version_learn(struct node_version *self);
NODISCARD enum status node_version_on_message(struct node_version *self, struct node_id from,
                                              struct slice body);
// Returns where the version in use is kept, for env.cluster_version.
const uint32_t *node_version_in_use(const struct node_version *self);

// The rest is described in node_core.h.
bool node_version_wanted(const struct node_version *self, struct node_versions *out);
void node_version_kept(struct node_version *self, struct node_versions kept);
bool node_version_is_migrating(const struct node_version *self);
uint32_t node_version_waits_for(const struct node_version *self,
                                struct node_id out[CATALOG_RAISE_NODES_MAX]);
NODISCARD enum status node_version_upgrade(struct node_version *self,
                                           struct node_upgrade_call *call);
