// SPDX-License-Identifier: Apache-2.0
// node_rebuild.h - a survivor carries out the plan of `cluster unsafe-recover` (node_plan.h).
// Invariants: no log changes before the order is durable; from then on every boot continues it.
// Ownership:  the core copies what it needs of a plan.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/recovery.md "Rebuilding the catalog";
//             tests/sim/rebuild_test.c
#pragma once

#include "controlplane/node/node_plan.h"

// Stops listening to all peers. Call it when the plan is done, then store its order durably.
void node_core_rebuild_begin(struct node_core *self, const struct node_plan *plan);
// The order is durable, and later boots get it in their config. NULL: it could not be stored.
void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order);
// Returns whether this node has an order, and not yet the catalog that results from it.
bool node_core_is_rebuilding(const struct node_core *self);
// Returns whether a shard waits for a survivor that has not been given up.
bool node_core_awaits_survivors(const struct node_core *self);
