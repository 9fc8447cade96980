// SPDX-License-Identifier: Apache-2.0
// diagnostics.h - Admin.NodeLog and Admin.NodeInspect.
// Invariants: neither uses the shard loop, the catalog or the hybrid clock, or blocks a poller.
// Ownership:  the node's configuration is copied; the log and the server are borrowed.
// Thread:     each call runs on its own short-lived thread. Setters: any. The rest: the owner.
// See:        api/diagnostics/README.md; tests/cluster/monitoring/node_log_test.py
#pragma once

#include "api/diagnostics/retained_log.h"
#include "api/node/config.h"
#include "api/rpc/rpc.h"

struct diagnostics;

struct diagnostics_options {
    struct retained_log *log;          // NULL = disabled
    const struct node_config *config;  // NULL = no settings are reported
    bool (*write_metrics)(void *ctx, struct buf *out);
    void *ctx;
};

// Registers the methods. Call it before rpc_start.
struct diagnostics *diagnostics_create(const struct diagnostics_options *options,
                                       struct rpc_server *server);
// Call it between rpc_stop and rpc_destroy. NULL is allowed.
void diagnostics_destroy(struct diagnostics *self);
void diagnostics_set_node(struct diagnostics *self, uint32_t node);
void diagnostics_set_config(struct diagnostics *self, const struct node_config *config);
