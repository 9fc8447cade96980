// SPDX-License-Identifier: Apache-2.0
// homes.h - an active-active keyspace: its operator, cuts between its regions, and its audit.
// Invariants: at least one home outlasts the faults.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/homes.md
#pragma once

#include "dataplane/shard/shard_home.h"
#include "tests/sim/actor.h"
#include "tests/sim/home_operator.h"

struct sim_homes {
    struct sim_event step;
    struct sim_event cut;
    struct sim_call call;
    struct sim_home_operator operator;
    struct prng prng;
    struct shard_homes current;              // by the newest catalog at the latest step
    uint32_t numbers;                        // a bit for each home there ever was
    uint32_t removed;                        // and for those given up
    uint32_t changes;                        // of the homes, requested at random
    uint32_t leaving;                        // the home to remove in favor of an heir; 0 = none
    struct hlc_ts goal;                      // that replication must reach in the audit
    uint64_t joined_keys;                    // by all nodes, in all their boots
    uint64_t joined_in_boot[SIM_NODES_MAX];  // as last seen
    bool thaws;                              // frozen stock is to get an heir
    bool is_settled;                         // the operator has nothing to do
    bool deletes;                            // the keyspace is to be deleted
};

void sim_homes_init(struct sim_world *world);
void sim_homes_deinit(struct sim_world *world);
// Creates the keyspace as soon as the cluster version allows, and starts its clients.
void sim_homes_start(struct sim_world *world);
// Isolates all regions once more, and checks the end state. The cluster must be healed.
void sim_homes_audit(struct sim_world *world);

// Draws a node of the region that takes calls; NULL if there is none.
struct sim_node *sim_homes_gateway(struct sim_world *world, uint32_t region, struct prng *prng);
// Returns the home in the node's region, by the node's own catalog; 0 if none is open.
uint32_t sim_homes_of_node(const struct sim_node *node);
// Returns SIM_REGIONS_MAX unless the keyspace is a home.
uint32_t sim_homes_region(const struct catalog *catalog, uint32_t keyspace);
uint32_t sim_shard_keyspace(const struct shard_descriptor *shard);

enum sim_cut { SIM_CUT_ALL, SIM_CUT_ONE, SIM_CUT_ONE_WAY, SIM_CUT_CHAIN, SIM_CUT_COUNT };
void sim_homes_cut(struct sim_world *world, enum sim_cut kind, uint64_t for_ns);
// Returns how many voters of a shard are lost, with no machine in its region to replace them.
uint32_t sim_homes_irreplaceable(const struct sim_world *world, const struct catalog *catalog,
                                 const struct shard_descriptor *shard);
