// SPDX-License-Identifier: Apache-2.0
// node_targets.h - the nodes to ask for diagnostics: those in the catalog, and those at --address.
// Invariants: each node appears once, and decommissioned nodes are omitted.
// Ownership:  the targets belong to the arena.
// Thread:     one; node_target_call may run on several.
// See:        api/cli/README.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/cli/session/call.h"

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
// Like call_try, on this node.
void *node_target_call(const struct node_target *self, struct call *call);
