// SPDX-License-Identifier: Apache-2.0
// node_homes_internal.h - the state behind node_homes.h, and the steps that open a new home.
#pragma once

#include "controlplane/node/homes/node_homes.h"

struct node_homes {
    struct homes *replication;  // NULL while stopped
    struct node_home_entry *entries;
    struct node_home_opening *openings;
    struct node_home_goal_call *goal_calls;
    struct timer timer;
    uint64_t catalog_version;
};

// --- Target positions
// Asks a home for the position that a new home must reach before it opens.
// Invariants: a goal is at or after every commit that its home acknowledged before the request,
//             whatever the clocks show. All needs CLUSTER_VERSION_HOME_STATES.
// Ownership:  the caller owns the list of requests that this node is serving.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_opening_test.c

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

// --- Opening
// Opens an initializing home for clients once it has the data.
// Invariants: the home then has every commit that an open home acknowledged before it was added.
// Ownership:  the caller owns a list with one entry per initializing home that this node has led.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_opening_test.c

struct node_home_opening;

// Forgets the homes that are no longer initializing. Call it after the catalog has changed.
void node_home_opening_prune(struct node_home_opening **list, struct node_core *core);
// Call it regularly for an initializing home whose first shard this node leads.
void node_home_opening_advance(struct node_home_opening **list, struct node_core *core,
                               const struct catalog_keyspace *home);
void node_home_opening_on_goal(struct node_home_opening *list, struct node_home_goal goal);
// See node_home_silent_source.
uint32_t node_home_opening_silent_source(const struct node_home_opening *list,
                                         const struct node_core *core, uint32_t keyspace);
// Call it before the router ends.
void node_home_opening_clear(struct node_home_opening **list, struct node_core *core);
