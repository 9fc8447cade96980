// SPDX-License-Identifier: Apache-2.0
// gate.h - what a server asks before a handler sees a call, and while a stream lasts.
// Invariants: with a gate, each registered method has a rule, and no handler starts before `admit`
//             has said so.
// Ownership:  the server borrows the gate; a pass belongs to its call.
// Thread:     as marked.
// See:        api/rpc/README.md; tests/unit/api/rpc/gate_test.c
#pragma once

#include "api/rpc/rpc.h"

// To whom the pools of admission.h charge a call.
struct rpc_caller {
    const char *user;  // valid as long as the call; NULL = the connection is the owner
    uint64_t reserve;  // a privileged owner of fair_pool.h to charge instead; 0 = none
};

// All functions are required.
struct rpc_gate {
    size_t pass_size;  // bytes that each call has for the gate
    // Returns what `admit` gets for a method. With NULL, rpc_register ends the process.
    const void *(*rule)(const char *path);
    // On a poller, before the request is read. `admit` follows unless the server refuses the call.
    struct rpc_caller (*identify)(void *ctx, struct rpc_call *call, const void *rule);
    // On a poller. Returns false after it has failed the call.
    bool (*admit)(void *ctx, struct rpc_call *call, const void *rule, struct slice request);
    // On a poller, about once a second for each stream that may be recalled, beside its handler.
    // False has the stream drained with this status and message, which must be a literal.
    bool (*keeps)(void *ctx, struct rpc_call *call, struct rpc_error *out);
    // Tells of the status of a unary call before it leaves, on any thread.
    void (*ended)(void *ctx, struct rpc_call *call, enum status st);
    // The last reference is gone. Also for a call that `admit` has never seen.
    void (*released)(void *ctx, struct rpc_call *call);
    void *ctx;
};

// Returns the gate's bytes, zeroed before `identify`; NULL on a server without a gate.
void *rpc_call_pass(struct rpc_call *call);
// Returns the name under which the method is metered: "Data.Read".
const char *rpc_call_method_name(const struct rpc_call *call);
