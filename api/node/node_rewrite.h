// SPDX-License-Identifier: Apache-2.0
// node_rewrite.h - one node's part of `cluster purge`: ends in new files without the deleted data.
// Invariants: progress is only in memory, so a restart repeats all steps. Work stops when polls do.
// Ownership:  the node keeps the progress of the latest few requests.
// Thread:     the shard loop; file work runs on the sweeper.
// See:        docs/internals/protocols/retention.md; tests/cluster/admin/erasure_test.py
#pragma once

#include "api/node/node.h"
#include "controlplane/node/cleanup/node_cleanup.h"

struct node_rewrite_request {
    struct apply_purge_scope scope;
    uint64_t removal_version;
    bool rewrites;  // otherwise it ends once the logs are truncated
};

// Advances the request. Returns STATUS_OK once it is complete, and until then the reason why not.
NODISCARD enum status node_rewrite_poll(struct node *node,
                                        const struct node_rewrite_request *request,
                                        struct err *err);
