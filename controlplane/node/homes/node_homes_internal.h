// SPDX-License-Identifier: Apache-2.0
// node_homes_internal.h - the state behind node_homes.h.
#pragma once

#include "controlplane/node/homes/node_homes.h"

struct node_homes {
    struct homes *replication;  // NULL while stopped
    struct node_home_entry *entries;
    struct node_home_opening *openings;      // of the initializing homes that this node has led
    struct node_home_goal_call *goal_calls;  // requests that this node is serving
    struct timer timer;
    uint64_t catalog_version;
};
