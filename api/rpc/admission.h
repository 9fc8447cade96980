// SPDX-License-Identifier: Apache-2.0
// admission.h - admission control: who is calling, whether the call may proceed, and which
// resources it may use.
// See:        api/rpc/README.md; tests/unit/api/rpc/gate_test.c
#pragma once

#include "api/rpc/rpc.h"
#include "dataplane/tls/tls_name.h"

// --- The client's identity, from its connection ---
// Invariants: the name comes from a certificate that a CA of the node's set has signed.
// Thread:     any that holds a reference of the call.

enum { RPC_REMOTE_SIZE = 64 };

enum rpc_proof {
    RPC_PLAIN,      // the server has no TLS
    RPC_ANONYMOUS,  // TLS, and the client presented no certificate
    RPC_FOREIGN,    // its certificate has no name of this cluster, or several names
    RPC_NAMED,      // *out_name is a node or a user of this cluster
};

// The names in a verified client certificate. Each is empty unless there is exactly one.
struct rpc_subject {
    struct slice uri;
    struct slice common_name;
};

// Returns RPC_NAMED or RPC_FOREIGN.
enum rpc_proof rpc_listener_identify(const struct rpc_listener *listener,
                                     const struct rpc_subject *subject, struct tls_name *out_name);
enum rpc_proof rpc_call_peer(const struct rpc_call *call, struct tls_name *out_name);
// Returns the client's certificate as PEM, valid as long as the call; empty if it has none.
struct slice rpc_call_certificate(const struct rpc_call *call);
// Writes the client's "host:port", and returns out.
const char *rpc_call_remote(const struct rpc_call *call, char out[RPC_REMOTE_SIZE]);

// --- Request headers ---
// Invariants: the metadata of a call does not change.
// Ownership:  views live as long as the call.
// Thread:     any that holds a reference of the call.

// Returns the value of a lower-case name. It is empty when there is none, or more than one.
struct slice rpc_call_metadata(const struct rpc_call *call, struct slice name);
// Returns how many values were sent for a lower-case name.
size_t rpc_call_metadata_count(const struct rpc_call *call, struct slice name);

// --- The gate: checks before a handler sees a call, and while a stream lasts ---
// Invariants: with a gate, each registered method has a rule, and no handler starts before `admit`
//             has said so.
// Ownership:  the server borrows the gate; a pass belongs to its call.

// The owner that the pools charge for a call.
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
    // Reports the status of a unary call before it leaves, on any thread.
    void (*ended)(void *ctx, struct rpc_call *call, enum status st);
    // The last reference is gone. Also for a call that `admit` has never seen.
    void (*released)(void *ctx, struct rpc_call *call);
    void *ctx;
};

// Returns the gate's bytes, zeroed before `identify`; NULL on a server without a gate.
void *rpc_call_pass(struct rpc_call *call);
// Returns the name under which the method is metered: "Data.Read".
const char *rpc_call_method_name(const struct rpc_call *call);

// --- The fair pools that the clients of a server share ---
// Invariants: a call is charged to one owner: its user, or without one its connection. Whatever it
//             still holds is released with it.
// Ownership:  the server owns the pools.
// Thread:     any that holds a reference to the call.

enum rpc_pool {
    RPC_POOL_CALLS,
    RPC_POOL_HEALTH_CHECKS,
    RPC_POOL_HEALTH_WATCHES,
    RPC_POOL_STREAMS,  // watches and subscriptions
    RPC_POOL_BATCH_ITEMS,
    // The rest count bytes.
    RPC_POOL_REQUESTS,
    RPC_POOL_UPLOADS,  // messages that have not fully arrived
    RPC_POOL_REPLIES,  // the server charges what it is given to send
    RPC_POOL_TRANSACTIONS,
    RPC_POOL_COUNT
};

// A call may always hold this much of a pool of bytes, so large messages cannot starve small ones.
enum { RPC_SMALL_SIZE = 4096 };

// Call it before rpc_start.
void rpc_pool_set_capacity(struct rpc_server *server, enum rpc_pool pool, uint64_t capacity);

bool rpc_pool_admits(struct rpc_call *call, enum rpc_pool pool, uint64_t amount);
// Charges the amount, or counts a refusal.
NODISCARD bool rpc_pool_take(struct rpc_call *call, enum rpc_pool pool, uint64_t amount);
void rpc_pool_release(struct rpc_call *call, enum rpc_pool pool, uint64_t amount);
// Changes a charge from *charged to `amount`, even if the pool is full.
void rpc_pool_resize(struct rpc_call *call, enum rpc_pool pool, uint64_t *charged, uint64_t amount);
// The same, except that growth can be refused.
NODISCARD bool rpc_pool_try_resize(struct rpc_call *call, enum rpc_pool pool, uint64_t *charged,
                                   uint64_t amount);
// Returns the OVERLOADED error for a refusal. Its message is a literal.
struct rpc_error rpc_pool_error(const struct rpc_call *call, enum rpc_pool pool);
// Fails the call and returns true if a reply of this size does not fit. Clients retry, so the call
// must not have changed anything.
NODISCARD bool rpc_refuse_reply(struct rpc_call *call, uint64_t size);

// Sets the charge of a service that does its own admission, and returns what calls hold.
uint64_t rpc_pool_lend(struct rpc_server *server, enum rpc_pool pool, uint64_t amount);

// Returns the call's owner, for a fair_pool.
uint64_t rpc_call_owner(const struct rpc_call *call);
bool rpc_call_is_privileged(const struct rpc_call *call);
bool rpc_call_is_background(const struct rpc_call *call);

struct rpc_pool_stats {
    const char *name;
    uint64_t capacity;
    uint64_t used;
    uint64_t refused;
};
struct rpc_pool_stats rpc_pool_stats(const struct rpc_server *server, enum rpc_pool pool);
