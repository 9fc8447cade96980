// SPDX-License-Identifier: Apache-2.0
// node_verdict.h - the health checks, and the verdict that `cluster status`, the metrics and the
// console show.
// Invariants: the verdict follows from the worst finding alone; no protocol depends on it.
// Ownership:  reads the node; a finding is borrowed for the callback.
// Thread:     the shard loop, unless a function says otherwise.
// See:        docs/how-to/monitoring.md "The health verdict";
//             tests/cluster/monitoring/cluster_status_test.py
#pragma once

#include "api/node/node.h"
#include "controlplane/node/health/node_health.h"

enum node_check {
    NODE_CHECK_NODES,
    NODE_CHECK_REGIONS,
    NODE_CHECK_LEADERS,
    NODE_CHECK_REPLICATION,
    NODE_CHECK_LAG,
    NODE_CHECK_PLACEMENT,
    NODE_CHECK_DISK,
    NODE_CHECK_CAPACITY,
    NODE_CHECK_CLOCK,
    NODE_CHECK_CLUSTER_TIME,
    NODE_CHECK_CERTIFICATE,
    NODE_CHECK_GRANTS,
    NODE_CHECK_LOCKS,
    NODE_CHECK_RESTORE,
    NODE_CHECK_DEAD_LETTERS,
    NODE_CHECK_HOMES,
    NODE_CHECK_COUNT
};

// The values are those of the metric health_status.
enum node_severity { NODE_NOTICE, NODE_WARNING, NODE_CRITICAL, NODE_SEVERITY_COUNT };

// Four for each node, and a few for the rest.
enum { NODE_FINDINGS_MAX = 4 * CATALOG_NODES_MAX + 26 };

struct node_finding {
    const char *check;
    const char *severity;
    const char *text;
    const char *command;  // arguments of the CLI that show more
    uint64_t until_s;     // when it ends by itself; 0 = unknown
};

struct node_verdict {
    bool local;         // check only this node, and the shards that it leads
    uint64_t asked_ns;  // unless 0, a peer that was not heard since then is a finding
    void (*found)(void *ctx, const struct node_finding *finding);  // may be NULL
    void *ctx;
    // The result; it begins zeroed.
    enum node_severity worst;
    uint32_t problems[NODE_CHECK_COUNT];  // findings above a notice
    uint64_t until_s[NODE_CHECK_COUNT];
    const struct catalog *catalog;  // private
};

// Runs the checks. The node has a core, and the survey is complete.
void node_verdict_check(struct node_verdict *self, struct node *node,
                        const struct node_survey *survey);
// Returns "healthy", "degraded" or "unavailable".
const char *node_verdict_name(const struct node_verdict *self);
const char *node_check_name(enum node_check check);

// Returns whether every peer was heard since that time, or has timed out. Until then, a peer that
// has just frozen looks alive.
bool node_verdict_is_fresh(struct node *node, uint64_t asked_ns);
// Returns whether that node is heard, over a connection that is still open.
bool node_verdict_is_alive(struct node *node, struct node_id id);
// Any thread. Returns the seconds until the node's certificate or its CA expires; negative
// afterwards, INT64_MAX without TLS.
int64_t node_verdict_certificate_s(const struct node *node);
