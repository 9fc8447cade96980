// SPDX-License-Identifier: Apache-2.0
// operations_world.h - a catalogue, and nodes that beat, drive and carry orders out, by seconds.
// Invariants: an order is carried out three seconds after it was given, if its new nodes are up;
//             after each second a copy that follows by deltas equals the catalogue.
// Ownership:  the caller destroys the world.
// Thread:     one.
// See:        controlplane/operations/README.md
#pragma once

#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_load.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

enum { WORLD_NODES_MAX = 12, WORLD_SHARDS_MAX = 160, WORLD_TEXT_SIZE = 2000 };

struct world_node {
    struct world *world;
    struct operations *operations;  // NULL = there is no such node
    struct operations_health health;
    uint32_t other_percent;  // loop time that is not spent on the shards that it leads
    bool down;
    uint32_t deaf_to;  // a node that it does not hear, and that does not hear it
    uint64_t heard_ns;
};

struct world {
    struct catalog *catalog;
    struct catalog *copy;
    uint64_t now_ns;
    uint32_t driver;                               // the node that leads the catalogue
    struct world_node nodes[WORLD_NODES_MAX + 1];  // by id
    struct world_shard {
        uint32_t leader;
        uint64_t term;
        uint32_t mib;
        uint32_t rate;             // requests per second, of 100 us each
        uint32_t prepare_percent;  // of those
        uint32_t commit_percent;   // likewise; the others are reads
        bool awaits_split;
        bool is_stuck;  // its moves never end
        uint32_t partner;
        uint32_t waited;
        bool unreported;         // its leader does not know its size
    } shards[WORLD_SHARDS_MAX];  // by id
    struct operations_orders orders;
    uint32_t moves;  // replicas of keyspaces that were added
    uint32_t handovers;
    uint32_t region_trip_ms;  // the round trip between two regions
    char text[WORLD_TEXT_SIZE];
};

// Founds a cluster on node 1. Each letter of `regions` is a node in the region of that name.
struct world *world_create(const char *regions);
struct world *world_create_at(const char *regions, uint32_t version);
void world_destroy(struct world *self);
void world_join(struct world *self, const char *regions);
// Each letter of `hosts` is a node on the host of that name. They have no region or zone.
void world_join_hosts(struct world *self, const char *hosts);
void world_keyspace(struct world *self, uint32_t shards, uint32_t replicas);
void world_run(struct world *self, uint32_t seconds);
void world_set(struct world *self, enum catalog_key key, uint64_t value);
enum status world_order(struct world *self, const struct catalog_set_state *order);
// Orders a state for one node, from the one that it has.
enum status world_state(struct world *self, uint32_t node, enum catalog_node_state to);
enum status world_steer(struct world *self, const struct catalog_steer *steer);
// Gives keyspace 1 this policy as a whole.
enum status world_alter(struct world *self, const struct catalog_policy *policy);

enum catalog_node_state world_state_of(const struct world *self, uint32_t node);
// Returns the voters of a shard: bit n stands for node n.
uint32_t world_voters(const struct world *self, uint64_t shard);
// Both count the shards of keyspaces.
uint32_t world_holds(const struct world *self, uint32_t node);
uint32_t world_leads(const struct world *self, uint32_t node);
// Tells whether the driver's sentences about the subject contain the words.
bool world_says(struct world *self, enum operations_subject subject, uint64_t id,
                const char *words);
// Returns the number of blockers of an order about one node.
uint32_t world_blockers(struct world *self, uint32_t node, enum catalog_node_state to);
