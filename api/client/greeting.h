// SPDX-License-Identifier: Apache-2.0
// greeting.h - finds out whether a connection leads to the client's cluster, without blocking.
// Invariants: the verdict is for one connection, so the owner resets it when that ends.
// Ownership:  owns its call and completion queue. All zero is the initial state.
// Thread:     guarded by the link's mutex.
// See:        api/client/README.md "One cluster"; tests/clients/conformance/connection_test.py
#pragma once

#include "api/client/call.h"
#include "api/client/cluster.h"

enum lc_verdict {
    LC_VERDICT_PENDING,
    LC_VERDICT_OURS,
    LC_VERDICT_FOREIGN,
    LC_VERDICT_FAILED,  // the node did not answer
};

struct lc_greeting {
    // Read-only.
    enum lc_verdict verdict;
    uint32_t node;  // 0 = not known
    bool serving;
    uint64_t began_ns;
    // Private.
    uint32_t step;
    uint64_t again_ns;  // when to greet again; UINT64_MAX = never
    grpc_completion_queue *cq;
    grpc_call *call;
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    struct lc_ending ending;
};

// Starts or continues the greeting on a READY channel. Returns true when it has a new verdict.
bool lc__greeting_poll(struct lc_greeting *self, grpc_channel *channel, struct lc_cluster *cluster);
void lc__greeting_reset(struct lc_greeting *self);

// Returns whether a response, which may be NULL, is HealthCheckResponse{status: SERVING}.
bool lc__is_serving(grpc_byte_buffer *response);
