// SPDX-License-Identifier: Apache-2.0
// node_heard.h - what a node knows of a peer's catalog, from gossip.
// Invariants: `version` never decreases.
#pragma once

#include "dataplane/shard/shard.h"

#define NODE_HEARD_NS UINT64_C(1000000000)  // a change waits for the nodes heard this recently

struct node_heard {
    struct node_id node;
    uint64_t version;
    bool settled;            // as new as what its leader had committed
    uint64_t heard_ns;       // when it was last heard
    uint64_t delta_version;  // that the latest delta for it leads to
    uint64_t delta_due_ns;   // until then that delta is on its way
    uint64_t grants_synced;  // the catalog version of its durable grants
    uint64_t awaited;        // its version at awaited_ns; replaced once this node has caught up
    uint64_t awaited_ns;
};
