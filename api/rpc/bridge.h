// SPDX-License-Identifier: Apache-2.0
// bridge.h - runs a method for a client that does not speak gRPC.
// Invariants: a bridged call passes the gate, uses the pools, and is metered and recalled like any
//             call. Its handler must respond with rpc_reply_take or rpc_send_take.
// Ownership:  the creator holds one reference. rpc_stop does not wait for bridged calls, so the
//             creator must see all of them released before rpc_destroy.
// Thread:     one thread drives a call, and runs its handler's callbacks instead of a poller.
// See:        api/rpc/README.md "Other APIs"
#pragma once

#include "api/rpc/nested.h"
#include "api/rpc/peer.h"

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
