// SPDX-License-Identifier: Apache-2.0
// gateway_share.h - fair sharing: while several keyspaces are active, each has a window of commits
// in flight per leader, and the rest wait in front of gateway_start.
// Invariants: a waiting commit has been sent nowhere, and starts or ends before its deadline;
//             an empty window admits any commit; no commit stays in a window for long.
// Ownership:  as gateway.h. Waiters are not copied, so their callers' pools bound the queue.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md; tests/unit/txn/gateway/gateway_share_test.c
#pragma once

#include "dataplane/base/heap.h"
#include "txn/gateway/gateway.h"
#include "txn/gateway/gateway_rate.h"

enum {
    GATEWAY_SHARE_COST_MIN = 8 << 10,  // smaller commits count as this many bytes
    GATEWAY_SHARE_WINDOW_SIZE = 1 << 20,
};

struct gateway_share_config {
    uint64_t window_size;  // the smallest window; 0 turns fair sharing off, as it is at first
    // Returns the shortest recent round trip to a node; 0 = unknown.
    uint64_t (*round_trip_ns)(void *ctx, struct node_id node);
    void *ctx;
};

// Call it before the first gateway_share_start.
void gateway_share_configure(struct gateway *self, const struct gateway_share_config *config);
// gateway_start for the call of a client. A commit may wait for up to half of its timeout.
// gateway_cancel works throughout.
void gateway_share_start(struct gateway *self, struct router_call *call);
// Notes that a keyspace is in use, possibly through another gateway.
void gateway_share_note(struct gateway *self, uint32_t keyspace);

// Starts the call of a client, subject to its keyspace's rate limits and then to fair sharing.
static inline void gateway_admit(struct gateway *self, struct router_call *call,
                                 enum gateway_rate_mode mode) {
    if (!gateway_rate_takes(self, call, mode)) { gateway_share_start(self, call); }
}

// --- Private to the gateway ---

struct gateway_share {
    struct gateway_share_config config;
    struct gateway_rate rate;
    struct heap timers;  // also those of `rate`
    struct gateway_lane *lanes;
    struct gateway_pass *passes;  // by call
    uint32_t latest;              // serial number of the keyspace that was noted last
    uint64_t latest_until_ns;     // it counts as active until then
    uint64_t others_until_ns;     // and some other keyspace until then
};

// Call it after gateway__queue_close, which replaces `done` on top of this module.
void gateway__share_close(struct gateway *self);
