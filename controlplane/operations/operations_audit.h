// SPDX-License-Identifier: Apache-2.0
// operations_audit.h - counts the shards that violate the placement policy of their keyspace.
// Invariants: a violation counts whether or not it can be repaired; deleted keyspaces have none.
// Ownership:  the caller owns the struct, which begins zeroed.
// Thread:     confined to the shard loop.
// See:        api/node/node_verdict.h; tests/cluster/monitoring/cluster_status_test.py
#pragma once

#include "controlplane/operations/operations.h"

struct operations_violations {
    uint32_t count;
    uint32_t keyspace;  // of the last one
};

struct operations_audit {
    struct operations_violations survival;
    struct operations_violations regions;
    struct operations_violations readers;  // a read region has no replica
    struct operations_violations at_risk;  // needlessly depends on one region, but violates no goal
    struct node_id at_risk_in;             // a node of that region, for the last one
    enum catalog_survive catalog;  // a goal of a keyspace that the catalogue misses; AUTO = none
};

// Adds the shards at the positions [begin, end) of the catalogue.
void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit);
