// SPDX-License-Identifier: Apache-2.0
// node_rebuild.h - a lone survivor plans and carries out `cluster unsafe-recover`.
// Invariants: a plan changes nothing, and is refused while any peer is heard; no log changes before
//             the order is durable; from then on every boot continues it.
// Ownership:  the caller owns a plan, and deinits it whatever the status was.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/recovery.md "Rebuilding a cluster";
//             tests/sim/rebuild_test.c
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/node_core.h"

struct node_rebuild_shard {
    bool lost;             // the survivor has no copy of some of its keys
    struct hlc_ts closed;  // otherwise it has every commit up to here
};

struct node_rebuild_plan {
    struct catalog_rebuild order;       // without since, by and reason
    struct catalog *catalog;            // with the whole local log applied
    struct node_rebuild_shard *shards;  // in the order of that catalogue's shards
};

// `gone` must name every other node. FAILED_PRECONDITION gives the cause and the way out.
NODISCARD enum status node_core_plan_rebuild(struct node_core *self,
                                             const struct catalog_gone *gone,
                                             struct node_rebuild_plan *out, struct err *err);
void node_rebuild_plan_deinit(struct node_rebuild_plan *self);

// Stops listening to all peers. Call it in the turn of the plan, then store the order durably.
void node_core_rebuild_begin(struct node_core *self);
// The order is durable, and later boots get it in their config. NULL: it could not be stored.
void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order);
bool node_core_is_rebuilding(const struct node_core *self);
// Returns whether REBUILD has yet to replace this node's catalog, or to be replayed after a crash.
bool node_core_precedes_rebuild(const struct node_core *self);
