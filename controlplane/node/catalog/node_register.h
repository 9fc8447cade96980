// SPDX-License-Identifier: Apache-2.0
// node_register.h - keeps the catalog's record of this node equal to its configuration.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/host/node_task.h"
#include "txn/router/router.h"

struct node_register;

struct node_register_config {
    const struct catalog_node *self;
    const struct env *env;
    const struct catalog *catalog;
    struct router *router;
    struct node_task *task;
};

struct node_register *node_register_create(const struct node_register_config *config);
// Call it after the router is destroyed.
void node_register_destroy(struct node_register *self);
// Call it when the catalog has changed.
void node_register_check(struct node_register *self);
bool node_register_is_done(const struct node_register *self);
