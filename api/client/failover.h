// SPDX-License-Identifier: Apache-2.0
// failover.h - probes the nodes that calls wait for, and moves those calls off a frozen node.
// Invariants: at most one probe per node is in flight. A call that is moved ends exactly as if its
//             connection had broken, so a wrong verdict cannot apply a commit twice.
// Ownership:  the state lives in the client and its nodes.
// Thread:     see each section.
// See:        api/client/README.md "Frozen nodes"; api/client/liveness.h
#pragma once

#include "api/client/client_internal.h"

// --- With the client's mutex held ---

// Schedules a tick, because a call now waits for a node.
void lc__failover_start(struct lc_client *self, uint64_t now_ns);
// Runs the tick if it is due. Only on the client's thread; releases the mutex meanwhile.
void lc__failover_tick(struct lc_client *self, uint64_t now_ns);
// Records an answer of any kind from the node.
void lc__failover_answered(struct lc_node *node);

// --- On a caller's thread, without the mutex ---

// Reports that a call still waits for the node. Returns why it should leave, or NULL.
const char *lc__failover_check_in(struct lc_node *node, uint64_t since_ns);
// Postpones a deadline to `patience_ns` after a large response was last seen arriving. The caller
// may hold the mutex.
uint64_t lc__failover_extend(const struct lc_node *node, uint64_t until_ns, uint64_t patience_ns);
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
