// SPDX-License-Identifier: Apache-2.0
// monitor.h - what a node shows on its HTTP port: /metrics, /healthz and /readyz.
// Invariants: no page waits for the shard loop.
// Ownership:  the monitor owns the HTTP server; what it is attached to outlives it.
// Thread:     monitor_turn: the shard loop. The rest: the owner.
// See:        docs/how-to/monitoring.md; tests/cluster/monitoring/metrics_test.py;
//             tests/cluster/monitoring/probes_test.py
#pragma once

#include "api/data/data.h"
#include "api/node/node.h"

// The health service that only asks whether the node can serve reads.
#define MONITOR_READ_SERVICE "lightcone.v1.Data.Read"

struct monitor;

// Serves at once, since a node may take long to open its stores. With an address of NULL it tries
// the default one, and does without the port when that is taken.
NODISCARD enum status monitor_create(const char *address, struct monitor **out, struct err *err);
// Names the parts to be shown, before the loop starts.
void monitor_attach(struct monitor *self, struct node *node, struct rpc_server *server,
                    struct data *data);
// Call it once the node has started: a start that fails writes one line, its cause.
void monitor_log_address(const struct monitor *self);
void monitor_turn(struct monitor *self);
// Any thread: appends the contents of /metrics. `ctx` is the monitor.
bool monitor_write_metrics(void *ctx, struct buf *body);
// Makes /readyz fail from now on.
void monitor_stopping(struct monitor *self);
// Makes /readyz fail while the node has TLS but no grants to enforce.
void monitor_set_refuses_users(struct monitor *self, bool refuses);
// After the loop has ended. NULL is allowed.
void monitor_destroy(struct monitor *self);
