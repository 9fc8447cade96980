// SPDX-License-Identifier: Apache-2.0
// node_targets.h - the nodes to ask for diagnostics: those in the catalog, and those at --address.
// Invariants: each node appears once, and decommissioned nodes are omitted.
// Ownership:  owns the client and the targets; borrows the addresses.
// Thread:     one; node_target_call may run on several.
// See:        api/cli/README.md; tests/e2e/debug_bundle_test.py
#pragma once

#include "api/cli/session/session.h"

struct node_target {
    uint32_t id;          // 0 = not in a cluster; without an address, any node
    const char *address;  // NULL if the catalog lists the node
    const struct node_targets *owner;
};

struct node_targets {
    // Set by the caller.
    const struct session_addresses *addresses;
    uint32_t timeout_ms;
    // Read-only.
    struct lc_client *client;
    ProtobufCMessage *list;  // a NodeListResponse
    struct node_target *items;
    size_t count;
    bool is_list_stale;  // more nodes may exist
};

#define NODE_TARGETS_STALE \
    "the node's copy of the catalog is out of date; list every node in --address"

// Finds the catalog's nodes, except decommissioned ones, and any others at the given addresses.
// Fails if there is no catalog to read, but may still find some. Close it in either case.
NODISCARD enum status node_targets_open(struct node_targets *self, struct err *err);
void node_targets_close(struct node_targets *self);
// Makes a read-only Admin call.
NODISCARD enum status node_target_call(const struct node_target *self, const char *method,
                                       const ProtobufCMessage *request,
                                       ProtobufCMessage **out_response, struct err *err);
