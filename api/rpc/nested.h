// SPDX-License-Identifier: Apache-2.0
// nested.h - calls that have no gRPC stream of their own.
// Thread:     one thread drives a call, and runs its handler's callbacks instead of a poller.
// See:        api/rpc/README.md "Nested calls" and "Other APIs";
//             tests/cluster/data/batch_nested_test.py
#pragma once

#include "api/rpc/admission.h"
#include "api/rpc/rpc.h"

// --- Nested calls: a streaming method that runs inside another call ---
// Invariants: a nested call has its parent's metadata and peer. It passes the gate, uses the pools,
//             and is metered and recalled like any call. Its handler never gets `writable` or
//             `half_closed`, and must gather each message in one piece.
// Ownership:  the creator holds one reference. The call holds one to its parent.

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

// --- Bridged calls, for clients that do not use gRPC ---
// Invariants: a bridged call passes the gate, uses the pools, and is metered and recalled like any
//             call. Its handler must respond with rpc_reply_take or rpc_send_take.
// Ownership:  the creator holds one reference. rpc_stop does not wait for bridged calls, so the
//             creator must see all of them released before rpc_destroy.

// The other transport's side of a call. It must stay valid until `released`.
struct rpc_bridge {
    char remote[RPC_REMOTE_SIZE];
    enum rpc_proof proof;
    struct tls_name name;
    struct bytes *chain;          // the client's certificates as PEM; NULL = none
    const char *const *metadata;  // lowercase names and their values, then NULL; copied on opening
    // The call has a message, wants one, or has finished. Both callbacks run on any thread.
    void (*changed)(void *ctx);
    void (*released)(void *ctx);
    void *ctx;
};

// Identifies the caller of a registered method, so that the creator can charge the pools while the
// request arrives. The creator must then either start the call or end it with rpc_fail.
struct rpc_call *rpc_bridge_open(struct rpc_listener *listener, const char *path,
                                 const struct rpc_bridge *bridge);
// The handler must not keep the request, or any later message.
void rpc_bridge_start(struct rpc_call *call, struct slice request);
// Returns true once for each rpc_read. Answer with rpc_nested_send or rpc_bridge_half_close.
bool rpc_bridge_wants_message(struct rpc_call *call);
void rpc_bridge_half_close(struct rpc_call *call);
// Hands over the next response, which the caller must free. Returns false if there is none.
bool rpc_bridge_take(struct rpc_call *call, struct buf *out_message);
// Returns true once the call has finished and all responses were taken. Sets the status, and a
// message that lives as long as the call.
bool rpc_bridge_has_finished(struct rpc_call *call, struct rpc_error *out);
