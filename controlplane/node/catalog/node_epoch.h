// SPDX-License-Identifier: Apache-2.0
// node_epoch.h - each new leader of the catalog adds an epoch (catalog_epoch_list.h).
// Ownership:  the arguments of node_epoch_create are borrowed.
// Thread:     the shard loop.
#pragma once

#include "controlplane/node/catalog/node_catalog.h"
#include "txn/router/router.h"

struct node_epoch;

struct node_epoch *node_epoch_create(const struct env *env, const struct node_catalog *group,
                                     struct router *router);
// Call it after the router is destroyed.
void node_epoch_destroy(struct node_epoch *self);
// Returns whether this node leads the catalog in a term without an epoch, and is not proposing one.
bool node_epoch_is_due(const struct node_epoch *self);
// The epoch must be due. After a failure it is due again.
void node_epoch_propose(struct node_epoch *self, uint64_t wall_us);
