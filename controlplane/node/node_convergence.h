// SPDX-License-Identifier: Apache-2.0
// node_convergence.h - whether all replicas have caught up, as far as this node can tell.
// Invariants: a step examines at most 1000 shards; no protocol depends on the result.
// Ownership:  reads the core; the caller owns the struct, which starts zeroed.
// Thread:     the shard loop, between turns of the core.
// See:        docs/reference/logs.md "Conditions"; tests/cluster/monitoring/report_test.py
#pragma once

#include "controlplane/node/node_core.h"

struct node_convergence {
    // Read-only results of the latest pass.
    uint32_t leaderless;  // shards
    uint32_t behind;      // shards with a replica that is unreachable or lacks committed entries
    uint32_t homes;       // homes that lag another home

    uint64_t finished_ns;
    uint32_t position;
    uint32_t target_count;
    struct node_convergence_target *targets;  // by position in the catalog
};

void node_convergence_deinit(struct node_convergence *self);
// Continues a pass over all shards, or starts one if it is due. Returns true when a pass ends.
// With many shards, passes are rare unless `urgent` is set.
bool node_convergence_step(struct node_convergence *self, struct node_core *core, bool urgent);
