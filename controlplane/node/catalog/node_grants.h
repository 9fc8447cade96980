// SPDX-License-Identifier: Apache-2.0
// node_grants.h - when a node may enforce its copy of the grants, and confirm a change to them.
// Invariants: a node confirms a change only once it is durable there, and never again trusts an
//             older catalog. Without a record of what it confirmed, it waits for a catalog quorum.
// Ownership:  one record in the data store; all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/cluster.md; tests/sim/isolation_test.c
#pragma once

#include "controlplane/node/catalog/node_gossip.h"

struct node_grants;

struct node_grants_config {
    struct node_id self;
    const struct env *env;
    const struct catalog *catalog;
    struct node_gossip *gossip;
    struct engine *data;
};

// Loads the record.
struct node_grants *node_grants_create(const struct node_grants_config *config);
void node_grants_destroy(struct node_grants *self);
bool node_grants_flush_wanted(const struct node_grants *self);
// Call it after the catalog is written. Returns true if the flush is needed.
bool node_grants_flush_begin(struct node_grants *self);
void node_grants_flush_done(struct node_grants *self, bool flushed);

// Returns whether the grants in the node's catalog may be enforced now. If they stop being trusted,
// the caller keeps enforcing the last trusted ones.
bool node_grants_are_trusted(struct node_grants *self);
// Returns false while the node has no grants to enforce, and so must refuse users.
bool node_grants_are_known(struct node_grants *self);
// Returns whether `node` enforces the grants of that catalog version, also after a restart.
bool node_grants_confirmed_by(const struct node_grants *self, struct node_id node,
                              uint64_t version);
// The same for this node and all that it has heard within the last second.
bool node_grants_confirmed_by_all(const struct node_grants *self, uint64_t version);
