// SPDX-License-Identifier: Apache-2.0
// node_logs.h - downloads the retained logs of running nodes into temporary files.
// Invariants: a file reaches up to the time of the download, and has no unmarked gap. Nodes are
//             queried concurrently, so their timeouts do not add up.
// Ownership:  the files stay open until node_logs_deinit.
// Thread:     one; node_log_fetch may run on several.
// See:        docs/how-to/debug-bundle.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/cli/node_targets.h"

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
