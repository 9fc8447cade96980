// SPDX-License-Identifier: Apache-2.0
// link.h - the way to one node: a channel that is replaced when certificates change or the node
//          changes between plain text and TLS, and the cause when the node cannot be connected.
// Invariants: a link with certificates is plain only by `prefer`, after the node has answered in
//             plain text; a plain channel has no token. Calls outlive the channel they began on.
//             A link is READY only once its connection has been greeted.
// Ownership:  owns its channel and the thread of its probe; the credentials outlive it.
// Thread:     any, also with the client's mutex held, but for what waits.
// See:        api/client/README.md "TLS and tokens"
#pragma once

#include "api/client/credentials.h"

#include <grpc/grpc.h>

struct lc_link;

enum lc_route {
    LC_ROUTE_READ,
    LC_ROUTE_COMMIT,
    LC_ROUTE_TXN_STATUS,
    LC_ROUTE_BATCH,
    LC_ROUTE_MAP,
    LC_ROUTE_HEALTH,
    LC_ROUTE_COUNT
};

enum lc_reach {
    LC_READY,
    LC_TRYING,  // connecting, or finding out why that failed
    LC_FAILED,
};

enum lc_health { LC_SILENT, LC_NOT_SERVING, LC_SERVING };

struct lc_link *lc__link_create(const char *address, struct lc_credentials *credentials);
void lc__link_destroy(struct lc_link *self);
// Sends future calls to another address.
void lc__link_move(struct lc_link *self, const char *address);

// Returns the state of the channel; with `connect`, an idle one begins to connect.
grpc_connectivity_state lc__link_state(struct lc_link *self, bool connect);
// Returns what the node last said on this connection, or LC_SILENT.
enum lc_health lc__link_health(const struct lc_link *self);
// Records a health check. A node counts as serving only 2 s after it last failed one.
void lc__link_checked(struct lc_link *self, bool serving);
// Returns the ID that the node gave in its greeting, or 0.
uint32_t lc__link_node(const struct lc_link *self);
// Returns the bytes received on this connection, or 0 if that is unknown.
uint64_t lc__link_received(struct lc_link *self);
bool lc__link_is_foreign(struct lc_link *self);
// Queues the tag when the state is no longer `state`, or at until_ns.
void lc__link_watch(struct lc_link *self, grpc_connectivity_state state, uint64_t until_ns,
                    grpc_completion_queue *cq, void *tag);
// Connects, and waits for as long as the link is TRYING.
enum lc_reach lc__link_wait(struct lc_link *self, uint64_t until_ns);

// Returns the first operation of a call.
grpc_op lc__link_open(const struct lc_link *self);
// Wait for the link first. Unless it is READY, the call fails with UNAVAILABLE without being sent.
grpc_call *lc__link_call(struct lc_link *self, const char *path, grpc_completion_queue *cq,
                         uint64_t deadline_ns);
// Does the same for a frequent method, at less cost. Health checks and requests for the map, which
// names its cluster, are sent in any case.
grpc_call *lc__link_route(struct lc_link *self, enum lc_route route, grpc_completion_queue *cq,
                          uint64_t deadline_ns);

// Returns whether TLS or another cluster keeps the client from one of the links, and then sets err
// to the address and the cause: UNAUTHENTICATED when TLS fails at all of them, else UNAVAILABLE.
bool lc__links_refusal(struct lc_link *const *links, uint32_t count, struct err *err);
