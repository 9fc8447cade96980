// SPDX-License-Identifier: Apache-2.0
// node_core_internal.h - the struct behind node_core.h, shared by the files that make it up.
// Invariants: see node_core.h. Only the files that create and connect the parts include this.
// Ownership:  see node_core.h.
// Thread:     confined to the shard loop.
// See:        controlplane/node/README.md
#pragma once

#include "controlplane/node/host/node_host.h"
#include "controlplane/node/host/node_task.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/shards/node_lane.h"

// Background work, in the order in which it first runs.
enum node_task_id {
    NODE_TASK_UPKEEP,
    NODE_TASK_RETAIN,
    NODE_TASK_SEAL,
    NODE_TASK_GOSSIP,
    NODE_TASK_REGISTER,
    NODE_TASK_MEMBERS,
    NODE_TASK_VERSION,
    NODE_TASK_OPERATIONS,
    NODE_TASK_READ_AGE,
    NODE_TASK_COUNT,
};

struct node_core {
    struct node_core_config config;  // its env is the one below
    const struct env *outer;         // as given
    struct env env;                  // with the wall clock that the node goes by, and detours
    struct node_host host;
    struct heap task_timers;
    struct node_task tasks[NODE_TASK_COUNT];
    struct buf scratch;
    bool wants_flush;          // to repair the log, or to free the space of a remnant
    bool flush_covers_shards;  // the latest flush began after the migration

    // What belongs to a group of shards.
    struct node_lane lane;

    // What exists once per node. Each node_* struct is defined only in its own module.
    struct support support;
    struct hlc_clock hlc;
    struct node_clock *clock;
    struct node_detours *detours;
    struct node_disk *disk;
    struct node_streams *streams;

    struct catalog *catalog;
    struct node_catalog *group;
    struct node_gossip *gossip;
    struct node_version *version;
    struct node_stored_catalog *stored_catalog;
    struct node_grants *grants;
    struct node_register *registration;
    struct node_epoch *epoch;

    struct operations *operations;
    struct node_heartbeats *heartbeats;
    struct node_controller *controller;
    struct node_quotas *quotas;
};

// node_core.c
void node_core__upkeep(void *ctx);
// Does what a start does for the stored shards. The next turn opens their replicas.
void node_core__open_shards(struct node_core *self);

// node_core_lane.c, in the order of the calls
// Needs only the clock.
void node_core__create_apply(struct node_core *self);
void node_core__create_shard_parts(struct node_core *self);
void node_core__create_table(struct node_core *self);
// Needs the streams.
void node_core__create_gateway(struct node_core *self);
// Ends all requests. Their callbacks still find every part.
void node_core__destroy_gateway(struct node_core *self);
// Also destroys the parts.
void node_core__destroy_table(struct node_core *self);

// node_host.c
void node_core__host_init(struct node_core *self);
void node_core__host_deinit(struct node_core *self);
