// SPDX-License-Identifier: Apache-2.0
// node_home_goal.h - asks a home for the position that a new home must reach before it opens.
// Invariants: a goal is at or after every commit that its home acknowledged before the request,
//             whatever the clocks show. All needs CLUSTER_VERSION_HOME_STATES.
// Ownership:  the caller owns the list of requests that this node is serving.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_opening_test.c
#pragma once

#include "controlplane/node/node_core.h"

struct node_home_goal {
    uint32_t source;
    uint64_t round;          // matches a reply to its request
    struct hlc_ts position;  // zero in a request
};

struct node_home_goal_call;

// Sends one request, which may get no reply.
void node_home_goal_request(struct node_core *core, uint32_t source, uint64_t round);
// Returns false if the body of a PEER_HOME_STATUS is anything else.
bool node_home_goal_decode(struct slice body, struct node_home_goal *out);
void node_home_goal_serve(struct node_home_goal_call **list, struct node_core *core,
                          struct node_id from, struct node_home_goal request);
// Call it before the gateway ends.
void node_home_goal_cancel_all(struct node_home_goal_call **list);
