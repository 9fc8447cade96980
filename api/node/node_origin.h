// SPDX-License-Identifier: Apache-2.0
// node_origin.h - which nodes run on an old copy of their data directory, by what they said before.
// Invariants: a node that lost nothing is never taken for one that did; what is known of a node's
//             earlier boots only grows.
// Ownership:  a plain struct, the caller's.
// Thread:     pure.
// See:        docs/internals/protocols/recovery.md "Stale data directories";
//             tests/unit/api/node/node_origin_test.c
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"

enum { NODE_ORIGINS_MAX = 256 };

// What one node said of its clock's mark, which is on its disk before it is told.
struct node_origin {
    struct node_id node;
    uint32_t boot;         // the latest heard of
    struct hlc_ts mark;    // the largest told under that boot
    struct hlc_ts before;  // and under earlier ones
    bool is_introduced;    // the node itself has said where that boot began
    struct hlc_ts opened;  // the mark that the boot found in its directory
};

struct node_origins {
    uint32_t count;
    struct node_origin items[NODE_ORIGINS_MAX];
};

// Somebody says that a node had this mark under that boot.
void node_origins_hear(struct node_origins *self, struct node_id node, uint32_t boot,
                       struct hlc_ts mark);
// The node itself says which mark its boot found.
void node_origins_introduce(struct node_origins *self, struct node_id node, uint32_t boot,
                            struct hlc_ts opened);
// True when the node's latest boot found less than an earlier one had left behind.
bool node_origins_is_old_copy(const struct node_origins *self, struct node_id node);
// The node was cut off: what is heard of it next is another process.
void node_origins_forget_boot(struct node_origins *self, struct node_id node);
// Forgets a node that has left the cluster.
void node_origins_remove(struct node_origins *self, struct node_id node);
