// SPDX-License-Identifier: Apache-2.0
// node_metrics.h - copies what the parts of a node know about themselves into its metrics.
// Invariants: a scrape never waits for the shard loop; what the loop sets is about a second old.
// Ownership:  the caller owns the struct, which begins zeroed.
// Thread:     see each function.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py
#pragma once

#include "api/node/node.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/hlc/hlc_drift.h"

struct node_peer_series {
    uint32_t count;
    struct metric *acquired[4 * CATALOG_NODES_MAX];
};

struct node_metrics {
    uint64_t due_ns;
    struct node_survey survey;
    struct node_backlog backlog;
    struct node_peer_series peers;
    struct hlc_drift drifts[HLC_SKEW_PEERS_MAX];
};

// The shard loop, at the end of each turn.
void node_metrics_turn(struct node_metrics *self, struct node *node, uint64_t now_ns);
// Any thread, before a scrape: sets what matters most while the loop hangs, its stores and queue.
void node_metrics_scrape(struct node *node);

struct node_space {
    uint64_t free_size;  // of the fuller disk
    uint64_t reserve_size;
    uint64_t stores_size;
};
// Any thread.
struct node_space node_metrics_space(const struct node *node);
