// SPDX-License-Identifier: Apache-2.0
// participant_window.h - which requests of a gateway this node has processed, so that a copy which
// the network repeats is not processed again.
// Invariants: accepts each (node, boot, sequence) at most once while its gateway is remembered;
//             what lies PARTICIPANT_WINDOW_SIZE or more behind the newest is refused, new or not.
// Ownership:  the caller owns the struct, the set its memory, which is fixed.
// Thread:     confined to its owner.
// See:        txn/participant/README.md; tests/unit/txn/participant/participant_window_test.c
#pragma once

#include "dataplane/shard/shard.h"

enum {
    PARTICIPANT_WINDOW_SIZE = 4096,  // sequences remembered of one gateway
    PARTICIPANT_WINDOW_COUNT = 128,  // gateways remembered: the peers, and their boots before
};

struct participant_window {
    struct node_id node;  // 0 = free
    uint64_t boot;
    uint64_t newest;                              // largest sequence accepted
    uint64_t used;                                // when last, in messages
    uint64_t seen[PARTICIPANT_WINDOW_SIZE / 64];  // bit = sequence modulo the size
};

struct participant_windows {
    struct participant_window *windows;  // PARTICIPANT_WINDOW_COUNT of them
    uint64_t clock;
};

void participant_windows_init(struct participant_windows *self);
void participant_windows_deinit(struct participant_windows *self);
// True when the request was not seen before, and remembers it. sequence > 0.
bool participant_windows_accept(struct participant_windows *self, struct node_id node,
                                uint64_t boot, uint64_t sequence);
