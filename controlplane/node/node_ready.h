// SPDX-License-Identifier: Apache-2.0
// node_ready.h - whether a node that has started is back, so that the next one may be stopped.
// Invariants: once ready, it stays so; without a catalog quorum, a node becomes ready only if it
//             can serve a home.
// Ownership:  reads the core; the caller owns the struct, which begins zeroed.
// Thread:     the shard loop.
// See:        docs/how-to/monitoring.md "Probes"; tests/cluster/monitoring/probes_test.py
#pragma once

#include "controlplane/node/node_core.h"

// What the node waits for, in this order.
enum node_ready_step {
    NODE_READY_IDENTITY,
    NODE_READY_CATALOG,
    NODE_READY_CLOCK,
    NODE_READY_REPLICAS,
    NODE_READY,
};

struct node_ready {
    enum node_ready_step step;  // read-only
    struct shard_id shard;      // read-only, in NODE_READY_REPLICAS: the one that is waited for
};

// Goes as far as it can now. core is NULL while the node has no identity.
void node_ready_advance(struct node_ready *self, struct node_core *core);
