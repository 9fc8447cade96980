// SPDX-License-Identifier: Apache-2.0
// node_gossip.h - spreads the catalog, and knows how recent this node's copy and its peers' are.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/cluster.md
#pragma once

#include "controlplane/node/catalog/node_catalog.h"
#include "controlplane/node/host/node_heard.h"
#include "controlplane/node/host/node_task.h"

struct node_gossip;

struct node_gossip_config {
    struct node_id self;
    const struct node_id *members;  // the founders
    uint32_t member_count;
    uint64_t gossip_interval_ns;
    uint64_t started_ns;
    const struct env *env;
    struct catalog *catalog;
    struct node_catalog *group;
    const struct support *support;
    struct buf *scratch;
    struct node_task *task;
};

struct node_gossip *node_gossip_create(const struct node_gossip_config *config);
void node_gossip_destroy(struct node_gossip *self);
NODISCARD enum status node_gossip_on_message(struct node_gossip *self, struct node_id from,
                                             struct slice body);
// Forgets the nodes that the catalog has removed.
void node_gossip_forget_removed(struct node_gossip *self);
// Sets the version of the durable grants, which gossip reports to the peers.
void node_gossip_set_grants_synced(struct node_gossip *self, uint64_t version);
// Makes node_gossip_is_current wait again, as it does after a start.
void node_gossip_restart_wait(struct node_gossip *self);
// Returns all the peers that have been heard since the start.
const struct node_heard *node_gossip_heard(const struct node_gossip *self, uint32_t *out_count);
// Like node_gossip_was_confirmed, but only reports earlier checks.
bool node_gossip_has_noted_confirmation(const struct node_gossip *self);

// The rest is described in node_core.h.
bool node_gossip_is_current(struct node_gossip *self);
bool node_gossip_is_confirmed_current(struct node_gossip *self);
bool node_gossip_was_confirmed(struct node_gossip *self);
bool node_gossip_is_fresh(struct node_gossip *self);
bool node_gossip_all_hold(const struct node_gossip *self, uint64_t version);
bool node_gossip_holds(const struct node_gossip *self, struct node_id node, uint64_t version);
