// SPDX-License-Identifier: Apache-2.0
// clients_homes.h - clients of an active-active keyspace. Each reads a group of keys in its
// region's home, and then commits a transaction on them.
// Invariants: every snapshot passes home_checker.h, and a retry gets the first outcome.
// Ownership:  the world owns the workload.
// Thread:     confined to the world.
// See:        tests/sim/homes.md
#pragma once

#include "dataplane/shard/shard_home.h"
#include "tests/sim/actor.h"
#include "tests/sim/home_checker.h"

enum { SIM_HOME_GROUPS = 12, SIM_HOME_CLIENTS_MAX = 2 * SIM_REGIONS_MAX };

// The keys of a group, after its receipts. The mixed key gets writes of all types.
enum sim_home_slot {
    SIM_HOME_REGISTER = HOME_TXNS_MAX,
    SIM_HOME_COUNTER,
    SIM_HOME_SET,
    SIM_HOME_STOCK,
    SIM_HOME_MIXED,
    SIM_HOME_SLOT_COUNT
};

struct sim_home_group {
    struct home_history history;
    uint32_t known[SHARD_HOME_NUMBERS];  // transactions that each home has acknowledged or shown
};

struct sim_home_snapshot {
    uint32_t keyspace;
    uint32_t group;
    struct hlc_ts ts;
    struct home_view view;
    uint64_t digest;  // of all values and their `others`, in order
};

struct sim_home_client {
    struct sim_actor actor;  // first
    uint32_t region;
    enum { SIM_HOME_READS, SIM_HOME_COMMITS, SIM_HOME_RETRIES } next;
    struct sim_home_snapshot snapshot;
    uint32_t txn;
    struct hlc_ts committed;  // zero until `txn` is acknowledged
};

struct sim_home_load {
    struct sim_home_client clients[SIM_HOME_CLIENTS_MAX];
    struct sim_home_group groups[SIM_HOME_GROUPS];
    uint32_t issued;
    uint32_t allowance[SIM_REGIONS_MAX];  // transactions that each region may still issue
    uint32_t commits[SIM_REGIONS_MAX];    // acknowledged since the start
    bool stays_local;                     // no call goes through another region
};

void sim_home_load_init(struct sim_world *world);
void sim_home_load_deinit(struct sim_world *world);
// The regions share the `txns`. Clients that stay local outlast the other workloads.
void sim_home_load_start(struct sim_world *world, uint32_t txns, bool stays_local);
bool sim_home_load_is_idle(struct sim_world *world);

// Requires a future home to have all that the home `source` has acknowledged or shown so far.
void sim_home_load_expect(struct sim_world *world, uint32_t home, uint32_t source);
// Returns the transactions of a group that a strong read in the home must show.
uint32_t sim_home_required(const struct sim_world *world, uint32_t group, uint32_t home);

struct slice sim_home_key(uint32_t keyspace, uint32_t group, uint32_t slot,
                          uint8_t out[SIM_KEY_SIZE]);
// Reads the snapshot's group and the home's progress.
void sim_home_ask_snapshot(struct sim_call *call, const struct sim_home_snapshot *snapshot,
                           enum command_consistency consistency);
// Fills in the snapshot, and fails the run if it is wrong. If the home's spans differ, it may show
// parts of the transactions of `partial_homes`.
void sim_home_check_snapshot(struct sim_world *world, struct sim_home_snapshot *snapshot,
                             struct slice rows, uint32_t partial_homes);
