// SPDX-License-Identifier: Apache-2.0
// node_stored_catalog.h - the durable copy of the catalog on a node without a replica of it.
// Invariants: the copy is one committed version. It is only a cache: a node treats it like a delta
//             from a lagging peer, and starts without it if it is damaged.
// Ownership:  one record in the data store; all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/isolated-regions.md; tests/sim/isolation_test.c
#pragma once

#include "controlplane/node/catalog/node_catalog.h"

struct node_stored_catalog;

struct node_stored_catalog_config {
    struct catalog *catalog;
    const struct node_catalog *group;
    struct engine *data;
    struct buf *scratch;
};

// Loads the copy. That has no effect on a catalog that a local replica feeds.
struct node_stored_catalog *node_stored_catalog_create(
    const struct node_stored_catalog_config *config);
void node_stored_catalog_destroy(struct node_stored_catalog *self);
// Brings the record up to date. Returns true if it changed, and so needs a flush.
bool node_stored_catalog_write(struct node_stored_catalog *self);
