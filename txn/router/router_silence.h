// SPDX-License-Identifier: Apache-2.0
// router_silence.h - which peers leave requests without an answer, remembered from call to call:
// a call whose own time is short would never learn it.
// Invariants: a peer that answered its latest requests is not silent; a silent one is asked again
//             once an interval at the latest, when anybody wants it.
// Ownership:  the caller owns the struct, which holds no memory.
// Thread:     confined to its owner.
// See:        txn/router/README.md; tests/unit/txn/router/router_silence_test.c
#pragma once

#include "dataplane/shard/shard.h"

enum {
    // With more the one that was asked longest ago is forgotten, which is safe: it counts as
    // answering.
    ROUTER_SILENCE_PEERS_MAX = 128,
};

struct router_silence {
    struct node_id node;
    uint64_t since_ns;  // when the first request without an answer went out; 0 = none did
    uint64_t asked_ns;  // when the latest went out
};

struct router_silences {
    struct router_silence peers[ROUTER_SILENCE_PEERS_MAX];
    uint32_t count;
};

// A request goes to the node.
void router_silences_asked(struct router_silences *self, struct node_id node, uint64_t now_ns);
// It answered, whatever it said.
void router_silences_heard(struct router_silences *self, struct node_id node);
// True when it has answered nothing for an interval and was asked within the last one: whoever can
// ask somebody else should.
bool router_silences_is_silent(const struct router_silences *self, struct node_id node,
                               uint64_t now_ns, uint64_t interval_ns);
// True when the node has said nothing since a request that was sent to it then.
bool router_silences_answered_none_since(const struct router_silences *self, struct node_id node,
                                         uint64_t sent_ns);
