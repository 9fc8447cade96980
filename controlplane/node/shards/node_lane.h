// SPDX-License-Identifier: Apache-2.0
// node_lane.h - a group of shards, and all that serves them. A node has one lane.
// Invariants: a part of a lane sees the others only through their headers, and gets what exists
//             once per node in its own config.
// Ownership:  the core creates the members, and clears `router` and `gateway` at shutdown. The
//             parts are created before the table, and destroyed after it.
// Thread:     the shard loop.
// See:        controlplane/node/shards/README.md
#pragma once

#include "dataplane/base/timers.h"
#include "dataplane/replica/replica_table.h"
#include "txn/apply/apply.h"
#include "txn/changes/changes.h"
#include "txn/gateway/gateway.h"
#include "txn/heat/heat.h"
#include "txn/router/router.h"
#include "txn/trace/trace.h"

struct node_core;

struct node_lane {
    struct node_id self;
    const struct env *env;
    struct heap timers;  // fire within a turn

    struct replica_table *table;
    struct apply *apply;
    struct participant *participant;
    struct changes *changes;
    struct router *router;
    struct gateway *gateway;
    struct collection_service *collections;
    struct trace *trace;  // NULL = nothing is recorded
    struct heat *heat;    // likewise

    // The parts. Each is defined only in its own file.
    struct node_replicas *replicas;
    struct node_members *members;
    struct node_splits *splits;
    struct node_merges *merges;
    struct node_load *load;
    struct node_retention *retention;
    struct node_seal *seal;
    struct node_readers *readers;
    struct node_stamps *stamps;
    struct node_status *status;
};
