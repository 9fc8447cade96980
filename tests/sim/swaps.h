// SPDX-License-Identifier: Apache-2.0
// swaps.h - keyspaces that replace each other under one name, while clients write to them.
// Invariants: a replaced keyspace serves no new request unless the swap warned of it; a failed swap
//             leaves the old one writable; the new one has its rows and topics, and no history.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "controlplane/node/shards/node_swap.h"
#include "tests/sim/actor.h"
#include "tests/sim/fence_driver.h"

enum { SIM_SWAP_CLIENTS = 3 };

enum sim_swap_stage {
    SIM_SWAP_IDLE,
    SIM_SWAP_CREATE,
    SIM_SWAP_FILL,
    SIM_SWAP_ADD_TOPIC,  // these two only for the first keyspace
    SIM_SWAP_SET_TOPIC,
    SIM_SWAP_BEGIN,
    SIM_SWAP_RUN,
    SIM_SWAP_UNSEAL,  // as `cluster status` advises after a crash
    SIM_SWAP_PROBE,   // the holder of the name must accept a write
};

struct sim_swap_generation {
    uint32_t keyspace;
    struct hlc_ts filled;
    // Versions of the keyspace.
    uint64_t sealed;    // of the latest seal that reached every shard
    uint64_t leaked;    // of the latest such seal after which a request began and was served
    uint64_t replaced;  // at which a swap has succeeded after such a seal
    bool may_leak;      // a swap that replaces it has left shards unsealed
    bool may_be_bare;   // a swap that names it has left shards unmarked
};

struct sim_swap_client {
    struct sim_actor actor;  // first
    uint32_t generation;     // that it has resolved the name to
    uint64_t sealed;         // of that generation, when the request began
    bool must_fail;
};

struct sim_swaps {
    struct sim_actor actor;  // first
    enum sim_swap_stage stage;
    struct node_swap steps;
    struct sim_fence_driver driver;  // its node runs the swap
    uint64_t wait_until_ns;          // for that node's catalog
    bool may_rename;                 // a rename of the next generation may be under way
    uint32_t count;                  // generations that have had the name
    struct sim_swap_generation generations[SIM_SWAPS_MAX + 1];
    struct sim_swap_client clients[SIM_SWAP_CLIENTS];
};

void sim_swaps_start(struct sim_world *world);
void sim_swaps_deinit(struct sim_world *world);
// Waits for a swap in progress.
void sim_swaps_settle(struct sim_world *world);
void sim_swaps_audit(struct sim_world *world);
// Returns whether a keyspace is being created, so that its voters are not known yet.
bool sim_swaps_are_placing(const struct sim_world *world);
// Returns whether a keyspace was created for swaps.
bool sim_swaps_own(const struct sim_world *world, uint32_t keyspace);
