// SPDX-License-Identifier: Apache-2.0
// admission.h - the fair pools that the clients of a server share.
// Invariants: a call is charged to one owner: its user, or without one its connection. Whatever it
//             still holds is released with it.
// Ownership:  the server owns the pools.
// Thread:     any that holds a reference to the call.
// See:        api/rpc/README.md "Admission"; tests/cluster/node/request_memory_test.py
#pragma once

#include "api/rpc/rpc.h"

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

struct rpc_pool_stats {
    const char *name;
    uint64_t capacity;
    uint64_t used;
    uint64_t refused;
};
struct rpc_pool_stats rpc_pool_stats(const struct rpc_server *server, enum rpc_pool pool);
