// SPDX-License-Identifier: Apache-2.0
// failover.h - moves calls off nodes that are frozen or not serving.
// Ownership:  the state lives in the client and its nodes.
// See:        api/client/README.md "Frozen nodes" and "Choosing a node"; api/client/liveness.h
#pragma once

#include "api/client/client_internal.h"

// --- Probing the nodes that calls wait for ---
// Invariants: at most one probe per node is in flight. A call that is moved ends exactly as if its
//             connection had broken, so a wrong verdict cannot apply a commit twice.

// With the client's mutex held.

// Schedules a tick, because a call now waits for a node.
void lc__failover_start(struct lc_client *self, uint64_t now_ns);
// Runs the tick if it is due. Only on the client's thread; releases the mutex meanwhile.
void lc__failover_tick(struct lc_client *self, uint64_t now_ns);
// Records an answer of any kind from the node.
void lc__failover_answered(struct lc_node *node);

// On a caller's thread, without the mutex.

// Reports that a call still waits for the node. Returns why it should leave, or NULL.
const char *lc__failover_check_in(struct lc_node *node, uint64_t since_ns);
// Postpones a deadline to `silence_ns` after a large response was last seen arriving. The caller
// may hold the mutex.
uint64_t lc__failover_extend(const struct lc_node *node, uint64_t until_ns, uint64_t silence_ns);
// Returns when a call that waits until `until_ns` should check in next.
uint64_t lc__failover_slice_end_ns(uint64_t until_ns);

// A call that has its own completion queue.
struct lc_awaited {
    struct lc_node *node;  // NULL = the call stays on its node
    grpc_call *call;
    grpc_completion_queue *cq;
    uint64_t since_ns;  // earlier verdicts do not concern the call
};
// Like grpc_completion_queue_pluck, but cancels the call with UNAVAILABLE if its node freezes,
// or stops serving while another serves.
grpc_event lc__failover_pluck(const struct lc_awaited *awaited, void *tag, uint64_t until_ns);
// Waits until an attempt to connect has ended. LC_FAILED also if the node turns out to be frozen.
enum lc_reach lc__failover_connect(struct lc_node *node, uint64_t since_ns, uint64_t until_ns);
typedef struct lc_node *(*lc_route_fn)(void *ctx);
// Connects to the nodes that `route` picks until one is fit for a call. Returns the last one if
// none is; a call on it then fails with the cause.
struct lc_node *lc__failover_choose(lc_route_fn route, void *ctx, uint64_t until_ns);

// --- Replacing a node that is not serving, or has declined a request ---
// Invariants: I1 a node is replaced only while another is known to serve. I2 without routing, only
//             an address that the caller has named can stand in for another such address.
// Thread:     the client's mutex is held.

// Returns whether the node is not serving, and another can stand in for it.
bool lc__standby_replaces(const struct lc_node *node);
// Records a health check. If the node has stopped serving, others must answer again to stand in.
// Only on the client's thread; releases the mutex meanwhile.
void lc__standby_checked(struct lc_node *node, bool serving);
// Returns the node to try after this one has declined a request: the nearest, preferably one that
// is known to serve. It is the same node if there is no other.
struct lc_node *lc__standby_next(struct lc_node *node, uint64_t now_ns);
// Records that a call for this keyspace timed out. Takes the mutex.
void lc__standby_timed_out(struct lc_node *node, uint32_t keyspace);
// Returns the node, or another if the keyspace recently timed out there. A partitioned node passes
// health checks while it serves any shard, and may be the only one that reaches another keyspace.
struct lc_node *lc__standby_for(struct lc_node *node, uint32_t keyspace);
// Checks the health of a node in doubt, and connects to others if it is not serving. Only on the
// client's thread; releases the mutex meanwhile.
void lc__standby_tick(struct lc_node *node, uint64_t now_ns);
// If the node's address is a name, adds a node for each of its addresses, over several calls.
void lc__standby_resolve(struct lc_node *node, uint64_t now_ns);
