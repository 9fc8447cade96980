// SPDX-License-Identifier: Apache-2.0
// nested.h - runs a streaming method inside another call, without a gRPC stream of its own.
// Invariants: a nested call has its parent's metadata and peer. It passes the gate, uses the pools,
//             and is metered and recalled like any call. Its handler never gets `writable` or
//             `half_closed`, and must gather each message in one piece.
// Ownership:  the creator holds one reference. The call holds one to its parent.
// Thread:     one thread drives a call, and runs its handler's callbacks instead of a poller.
// See:        api/rpc/README.md "Nested calls"; tests/cluster/data/batch_nested_test.py
#pragma once

#include "api/rpc/rpc.h"

struct rpc_slot;

struct rpc_nesting {
    struct rpc_call *parent;
    uint64_t deadline_ns;  // UINT64_MAX = none
    // The call has a message or has finished. It runs on any thread, and must not use the call.
    void (*changed)(void *ctx);
    void *ctx;
};

// Returns the method registered at `path` on the call's server.
struct rpc_slot *rpc_nested_method(const struct rpc_call *call, const char *path);
// Starts a call of that method. A refusal finishes the call at once. The request, like each later
// message, must stay valid until the call has responded to it or finished.
struct rpc_call *rpc_nested_start(const struct rpc_nesting *nesting, struct rpc_slot *slot,
                                  struct slice request);
// Bidirectional: delivers a message, once the response to the previous one has been taken.
void rpc_nested_send(struct rpc_call *call, struct slice message);
// Hands over the call's message, which the caller must free. Returns false if there is none.
bool rpc_nested_take(struct rpc_call *call, struct buf *out_message);
// The error is an encoded ErrorDetail that lives as long as the call; empty = success.
bool rpc_nested_has_finished(struct rpc_call *call, struct slice *out_error);
// Asks the handler to finish. Does nothing the second time, or if it already has.
void rpc_nested_cancel(struct rpc_call *call);

// Also true for a bridged call, which has no parent.
bool rpc_call_is_nested(const struct rpc_call *call);
// Returns NULL unless the call is nested.
struct rpc_call *rpc_call_parent(const struct rpc_call *call);
