// SPDX-License-Identifier: Apache-2.0
// node_operations.h - a node's part in repair and balance: it beats, hands leaders over, and runs
// the driver while it leads the catalogue.
// Invariants: nothing is sent or ordered below cluster version 6, or without config.operates; one
//             proposal of the driver is under way at a time.
// Ownership:  the core owns the operations.
// Thread:     confined to the shard loop.
// See:        controlplane/operations/README.md; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/node/node_core.h"
#include "controlplane/operations/operations_explain.h"

// Returns the operations with what this node knows at this moment; NULL while they do not run.
const struct operations *node_core_operations(struct node_core *self);
// Tells whether every node that is heard has told its health; true while the operations do not
// run.
bool node_core_has_beats(const struct node_core *self);
// Returns the sickness and free space of this node, or what another has last reported; all zero
// when that is unknown.
struct operations_health node_core_health_of(const struct node_core *self, struct node_id node);
// Returns false if nodes send no health reports, as below cluster version 6.
bool node_core_exchanges_health(const struct node_core *self);
// Returns "quarantined" or "unconfirmed"; NULL if no fault of that node's clock is known.
const char *node_core_clock_fault(struct node_core *self, struct node_id node);
// Takes how much of the fuller disk is free; 100 until it is told.
void node_core_set_free_percent(struct node_core *self, uint32_t percent);
// Returns how long a deleted keyspace is kept from now on, as of the latest round.
uint64_t node_core_left_ms(const struct node_core *self, const struct catalog_keyspace *keyspace);
