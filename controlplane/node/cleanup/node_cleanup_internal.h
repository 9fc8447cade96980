// SPDX-License-Identifier: Apache-2.0
// node_cleanup_internal.h - the state behind node_cleanup.h.
#pragma once

#include "controlplane/node/cleanup/node_cleanup.h"

// How far the sweep for erased keyspaces is.
struct node_erase {
    struct timer timer;
    uint64_t version;   // of the removal that it serves
    uint32_t position;  // in the list of erased shards
    uint32_t gap;       // between the keyspaces that are held
    uint32_t count;     // replicas that went, and have not been logged
};

struct node_cleanup {
    struct node_erase erase;
    struct node_topic_gc *topic_gc;      // NULL while stopped
    struct node_topic_reopen *reopen;    // likewise
    struct node_tombstones *tombstones;  // to drop after this flush; may be NULL
    struct timer flatten_timer;
    uint64_t orphans_due_ns;
};

void node_topic_gc__init(struct node_core *self);
void node_topic_gc__deinit(struct node_core *self);
void node_topic_gc__turn(struct node_core *self);
