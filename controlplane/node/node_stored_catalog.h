// SPDX-License-Identifier: Apache-2.0
// node_stored_catalog.h - the durable copy of the catalog on a node without a replica of it.
// Invariants: the copy is one committed version. It is only a cache: a node treats it like a delta
//             from a lagging peer, and starts without it if it is damaged.
// Ownership:  one record in the data store.
// Thread:     the shard loop.
// See:        docs/internals/protocols/isolated-regions.md; tests/sim/isolation_test.c
#pragma once

#include "controlplane/node/node_core.h"

// Has no effect on a catalog that a local replica feeds.
void node_stored_catalog_load(struct node_core *core);
// Brings the record up to date. Returns true if it changed, and so needs a flush.
bool node_stored_catalog_save(struct node_core *core);
