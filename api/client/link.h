// SPDX-License-Identifier: Apache-2.0
// link.h - the way to one node: a channel that is replaced when certificates change or the node
//          changes between plain text and TLS, and the cause when the node cannot be connected.
// Invariants: a link with certificates is plain only by `prefer`, after the node has answered in
//             plain text; a plain channel has no token. Calls outlive the channel they began on.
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

struct lc_link *lc__link_create(const char *address, struct lc_credentials *credentials);
void lc__link_destroy(struct lc_link *self);
// Sends future calls to another address.
void lc__link_move(struct lc_link *self, const char *address);

// Returns the state of the channel; with `connect`, an idle one begins to connect.
grpc_connectivity_state lc__link_state(struct lc_link *self, bool connect);
// Queues the tag when the state is no longer `state`, or at until_ns.
void lc__link_watch(struct lc_link *self, grpc_connectivity_state state, uint64_t until_ns,
                    grpc_completion_queue *cq, void *tag);
// Connects, and waits for as long as the link is TRYING.
enum lc_reach lc__link_wait(struct lc_link *self, uint64_t until_ns);
// Waits likewise before a call that the library cannot repeat, if the link may have to change over.
void lc__link_prepare(struct lc_link *self, uint64_t until_ns);

grpc_call *lc__link_call(struct lc_link *self, const char *path, grpc_completion_queue *cq,
                         uint64_t deadline_ns);
// Does the same for a frequent method, at less cost.
grpc_call *lc__link_route(struct lc_link *self, enum lc_route route, grpc_completion_queue *cq,
                          uint64_t deadline_ns);

// Returns whether TLS keeps the client from one of the links, and then sets err to the address and
// the cause: UNAUTHENTICATED when that is so at all of them, else UNAVAILABLE.
bool lc__links_refusal(struct lc_link *const *links, uint32_t count, struct err *err);
