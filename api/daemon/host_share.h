// SPDX-License-Identifier: Apache-2.0
// host_share.h - checks that the memory shares of a host's nodes fit into it together.
// Invariants: a claim lasts until it is released or its process ends, even if it did not fit.
// Thread:     the main thread.
// See:        docs/how-to/several-nodes.md; tests/unit/api/daemon/host_share_test.c
#pragma once

#include "api/node/config.h"

struct host_share {
    int fd;  // private
};

// Claims the node's memory in the file at `path`, which all nodes of the host use. `config` has the
// effective limits. If `path` is NULL or cannot be opened, only nodes_per_host is checked.
// RESOURCE_EXHAUSTED: the shares exceed `host_mb`.
NODISCARD enum status host_share_claim(struct host_share *self, const char *path,
                                       const struct node_config *config, uint64_t host_mb,
                                       struct err *err);
void host_share_release(struct host_share *self);
uint64_t host_share_physical_mb(void);
