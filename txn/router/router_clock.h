// SPDX-License-Identifier: Apache-2.0
// router_clock.h - what peers have said of their clocks, and what more than half of some nodes
// have reached by it.
// Invariants: one word a node, the latest; no single node moves the answer beyond what others said.
// Ownership:  the caller owns the struct, which holds no memory.
// Thread:     confined to its owner.
// See:        docs/internals/protocols/clocks.md 20; decisions/0012;
//             tests/unit/txn/router/router_clock_test.c
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"

struct router_clock_word {
    struct node_id node;
    struct hlc_ts hlc;
    uint64_t heard_ns;
};

struct router_clocks {
    struct router_clock_word words[SHARD_REPLICAS_MAX];
    uint32_t count;
    uint64_t asked_ns;  // when all were asked last; 0 = never
};

// Beyond SHARD_REPLICAS_MAX nodes the oldest word is forgotten.
void router_clocks_heard(struct router_clocks *self, struct node_id node, struct hlc_ts hlc,
                         uint64_t now_ns);
// The largest timestamp that more than half of the nodes stand at or above. Nodes that said nothing
// since `since_ns` count as standing at `silent`.
struct hlc_ts router_clocks_reached(const struct router_clocks *self, const struct node_id *nodes,
                                    uint32_t count, struct hlc_ts silent, uint64_t since_ns);
