// SPDX-License-Identifier: Apache-2.0
// node_operations.h - a node's part in repair and balance: it sends heartbeats, hands leaders over,
// and runs the controller while it leads the catalog.
// Invariants: nothing is sent or ordered during a migration, or without config.operates; one
//             proposal of the controller is in progress at a time.
// Ownership:  the core owns the operations.
// Thread:     confined to the shard loop.
// See:        controlplane/operations/README.md; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/node/host/node_host.h"
#include "controlplane/node/node_core.h"
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_load.h"

// Returns the operations with what this node knows at this moment; NULL while they do not run.
const struct operations *node_core_operations(struct node_core *self);
// Returns whether every node that is heard has reported its health; true while the operations do
// not run.
bool node_core_has_heartbeats(const struct node_core *self);
// Returns false if nodes send no health reports, as during a migration.
bool node_core_exchanges_health(const struct node_core *self);
// Returns "quarantined" or "unconfirmed"; NULL if no fault of that node's clock is known.
const char *node_core_clock_fault(struct node_core *self, struct node_id node);
// Takes how much of the fuller disk is free; 100 until it is told.
void node_core_set_free_percent(struct node_core *self, uint32_t percent);
// Returns how long a deleted keyspace is kept from now on, as of the latest round.
uint64_t node_core_left_ms(const struct node_core *self, const struct catalog_keyspace *keyspace);

// --- Load
// Measures the load of the shards that this node leads, and decides which split.
// Invariants: nothing is measured without config.samples_heat.
// Ownership:  results are views, valid until the next turn.
// See:        docs/internals/protocols/cluster.md; tests/unit/controlplane/node/node_load_test.c

enum { NODE_HOT_SHARDS_MAX = 16 };

struct node_hot_shard {
    const struct shard_descriptor *shard;
    uint32_t load_percent;
    const char *reason;  // why it has not split; see HotShard in lightcone.proto
    struct slice key;    // the hot key or a recent median; may be empty
};
// Lists the hot shards that this node leads, and returns their number.
uint32_t node_core_hot_shards(const struct node_core *core,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]);
// Returns NULL while nothing is measured.
const struct operations_history *node_core_load_history(const struct node_core *core);
