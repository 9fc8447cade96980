// SPDX-License-Identifier: Apache-2.0
// node_operations.h - what a node knows about the cluster's health, placement and load.
// Invariants: the operations do not run during a migration, or without config.operates.
// Ownership:  results are views, valid until the next turn.
// Thread:     confined to the shard loop.
// See:        controlplane/operations/README.md; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/node/host/node_host.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/shards/node_load.h"
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_load.h"

// Returns the operations with what this node knows at this moment; NULL while they do not run.
const struct operations *node_core_operations(struct node_core *self);
// Returns whether every node that is heard has reported its health; true while the operations do
// not run.
bool node_core_has_heartbeats(const struct node_core *self);
// Returns "quarantined" or "unconfirmed"; NULL if no fault of that node's clock is known.
const char *node_core_clock_fault(struct node_core *self, struct node_id node);
// Sets the free share of the fuller disk; the default is 100.
void node_core_set_free_percent(struct node_core *self, uint32_t percent);
// Tells the peers that this node encrypts its files. Call it before the first turn.
void node_core_set_encrypted(struct node_core *self);
// Returns how long a deleted keyspace is kept from now on, as of the latest round.
uint64_t node_core_left_ms(const struct node_core *self, const struct catalog_keyspace *keyspace);

// Lists the hot shards that this node leads, and returns their number.
uint32_t node_core_hot_shards(const struct node_core *self,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]);
// Returns NULL while nothing is measured.
const struct operations_history *node_core_load_history(const struct node_core *self);
