// SPDX-License-Identifier: Apache-2.0
// node_events.h - logs the conditions that `lightcone report` needs: silent peers, pauses, clock
//                 errors and lagging replicas.
// Invariants: each line says how long its condition has lasted, so it is useful without the others.
// Ownership:  part of the node; starts zeroed.
// Thread:     the shard loop.
// See:        docs/reference/logs.md "Conditions"; tests/cluster/monitoring/report_test.py
#pragma once

#include "api/node/node.h"
#include "controlplane/node/health/node_health.h"

struct node_condition {
    uint64_t since_ns;   // 0 = it does not hold
    uint64_t logged_ns;  // 0 = not logged yet
};

struct node_events_peer {
    struct node_id node;
    uint32_t boot;
    uint64_t heard_ns;  // or when it was first expected
    struct node_condition silent;
};

// Passes over the catalog that log the names of keyspaces.
struct node_events_names {
    uint64_t logged_version;  // of the catalog when the last complete pass began
    uint64_t pass_version;    // likewise for the current pass; 0 = there is none
    uint32_t position;
    uint64_t repeat_ns;  // when all are logged again
};

struct node_events {
    uint64_t now_ns;           // of the latest check
    uint64_t awake_ns;         // the start, or the end of the latest pause
    uint64_t alive_ns;         // when `node.alive` is due
    int64_t machine_epoch_us;  // the wall clock minus the monotonic clock
    int64_t cluster_epoch_us;  // likewise for the clocks of the majority
    uint64_t majority_ns;      // when a majority of clocks last agreed; 0 = never
    uint64_t adopt_ns;         // when to follow a jump of that majority
    int64_t worst_skew_ms;
    struct node_condition skewed;
    struct node_condition disputed;
    struct node_condition degraded;
    uint64_t leaderless_ns;     // how long a shard had no reachable leader during `degraded`
    uint64_t leaderless_at_ns;  // the latest pass, if it found such a shard
    struct node_convergence convergence;
    struct node_events_names names;
    uint32_t peer_count;
    struct node_events_peer peers[CATALOG_NODES_MAX];
};

// Call at the end of each turn of the core.
void node_events_turn(struct node_events *self, struct node *node, uint64_t now_ns);
void node_events_deinit(struct node_events *self);
