// SPDX-License-Identifier: Apache-2.0
// router_count.h - counts how commits end, at their gateway.
// Invariants: a commit is counted once: as committed, aborted or unknown.
// Ownership:  none.
// Thread:     the shard loop.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py
#pragma once

#include "dataplane/base/status.h"
#include "dataplane/obs/metrics.h"

// shards is "one" or "many".
static inline void router_count_commit(const char *shards, enum status st, uint64_t took_ns) {
    metrics_observe(METRIC_txn_commit_duration_seconds, shards, took_ns);
    if (st == STATUS_OK) {
        metrics_count(METRIC_txn_commits_total, shards);
    } else if (st == STATUS_UNKNOWN_OUTCOME) {
        metrics_count(METRIC_gateway_unknown_outcomes_total, NULL);
    } else {
        metrics_count(METRIC_txn_aborts_total, status_name(st));
    }
}
