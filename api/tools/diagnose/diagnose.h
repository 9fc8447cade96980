// SPDX-License-Identifier: Apache-2.0
// diagnose.h - fetches logs and diagnostics from running nodes.
// See:        tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/toolkit/session/call.h"
#include "api/toolkit/session/session.h"
#include "api/tools/diagnose/bundle/bundle.h"

// --- The nodes to ask for diagnostics: those in the catalog, and those at --address.
// Invariants: each node appears once, and decommissioned nodes are omitted.
// Ownership:  the targets belong to the arena.
// Thread:     one; node_target_call may run on several.
// See:        api/cli/README.md

struct node_target {
    uint32_t id;          // 0 = not in a cluster; without an address, any node
    const char *address;  // NULL if the catalog lists the node
    const struct session *session;
};

struct node_targets {
    const Lightcone__V1__NodeListResponse *list;
    struct node_target *items;
    size_t count;
    bool is_list_stale;  // more nodes may exist
};

#define NODE_TARGETS_STALE \
    "the node's copy of the catalog is out of date; list every node in --address"

// Finds the catalog's nodes, except decommissioned ones, and any others at the given addresses.
// Fails if there is no catalog to read, but may still find some. Connects cli->session,
// which must be located, but reports nothing.
NODISCARD enum status node_targets_find(struct cli *cli, struct node_targets *out, struct err *err);
struct report;
void node_targets_add_to_report(const struct node_targets *self, struct report *report);
// Like call_try, on this node.
void *node_target_call(const struct node_target *self, struct call *call);

// --- Downloads the retained logs of running nodes into temporary files.
// Invariants: a file reaches up to the time of the download, and has no unmarked gap. Nodes are
//             queried concurrently, so their timeouts do not add up.
// Ownership:  the files stay open until node_logs_deinit.
// Thread:     one; node_log_fetch may run on several.
// See:        docs/how-to/debug-bundle.md

struct node_log {
    uint32_t node;
    FILE *file;  // rewound, oldest line first; NULL if the log is unavailable
    enum status status;
    // Why `file` is NULL. With a file: why older lines are missing from it, or empty.
    char error[ERR_MESSAGE_SIZE];
};

struct node_logs {
    struct node_log *items;  // without decommissioned nodes
    size_t count;
};

void node_logs_fetch(const struct node_targets *targets, struct node_logs *out);
void node_logs_deinit(struct node_logs *self);

// Downloads one node's log. The caller closes the file.
void node_log_fetch(const struct node_target *node, struct node_log *out);

// --- Fetches a running cluster's diagnostics for a debug bundle.
// Invariants: no request needs a quorum or changes anything. Nodes are queried concurrently, and an
//             unresponsive one gets no further requests.
// Thread:     the main thread.
// See:        api/tools/diagnose/bundle/README.md

// Fails if nothing can be collected. Other failures are recorded in the manifest.
NODISCARD enum status debug_collect(struct bundle *bundle, struct err *err);
// Describes a failed request for the manifest.
const char *debug_collect_reason(enum status st);
