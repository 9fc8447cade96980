// SPDX-License-Identifier: Apache-2.0
// fleet.h - up to 64 node cores at a time in virtual time, for directed stories and for figures.
// Invariants: nothing is random: a message takes one step, a log write none; a node that stops
//             loses what its data store has not flushed; node n has the id n.
// Ownership:  the fleet owns its nodes and their disks.
// Thread:     one.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "controlplane/node/node_core.h"

enum { FLEET_IDS_MAX = 2100, FLEET_STEP_MS = 5 };

struct fleet_node {
    struct fleet *fleet;
    struct node_id id;
    uint32_t boot;
    uint32_t side;           // it hears the nodes of its own side
    uint32_t deaf_to;        // except this one, even by a detour; 0 = none
    uint32_t broken_links;   // bit n: it loses what node n sends to it directly
    uint32_t delay_ms;       // added to each message that it sends
    uint64_t deaf_to_shard;  // whose Raft messages it loses; 0 = none
    bool flushes;            // its data store is flushed each second
    bool touched;
    bool holds_sync;     // its next log write lasts until this is cleared
    uint32_t sync_ms;    // the duration of each log write, which the watchdog then sees
    uint64_t synced_ns;  // when the current one may end; 0 = it is not timed
    struct raftlog_group *held;
    int64_t wall_offset_us;          // from true time
    struct hlc_ts mark;              // its durable clock mark
    struct catalog_rebuild rebuild;  // its durable order
    // Its durable versions. While they are zero, it starts at fleet_version and stores no other.
    struct node_versions versions;
    bool holds_versions;  // it stores no newer ones until this is cleared
    struct engine *log_engine;
    struct engine *data_engine;
    struct engine *buffer;  // in front of data_engine; may be NULL
    struct raftlog *log;
    struct node_core *core;  // NULL while it is down
    struct env env;
    uint64_t random;
    uint64_t cpu_ns;  // spent in its core, if the fleet has a `cpu_ns`
};

struct fleet {
    uint64_t now_ns;
    uint32_t founders;
    uint32_t count;                              // the highest id given
    struct fleet_node nodes[FLEET_IDS_MAX + 1];  // by id
    struct fleet_letter *letters;
    uint32_t letter_count;
    uint32_t letter_capacity;
    uint64_t sent[PEER_MESSAGE_TYPE_COUNT];  // bytes
    uint64_t (*cpu_ns)(void);                // may be NULL
    uint64_t txn_count;
    // Adjusts the nodes that start later; may be NULL.
    void (*configure)(struct node_core_config *config);
    uint64_t trim_lag_max;  // for nodes that start later; 0 = the default
    size_t table_size;      // of the write buffer, for nodes that start later; 0 = none
    bool digests_off;       // for nodes that start later
    uint32_t far_from;      // nodes from this id on join in the region "far"; 0 = none
    uint32_t region_size;   // joined nodes fill the regions r0, r1, ... in order; 0 = they do not
    struct homes_limits home_limits;       // for nodes that start later
    uint32_t machines[FLEET_IDS_MAX + 1];  // by id: whose peer address it uses; 0 = its own
    uint32_t hosts[FLEET_IDS_MAX + 1];     // by id: its `host` setting; 0 = none
    uint32_t late_node;                    // starts at CLUSTER_VERSION_MIN, and stays there
    bool (*drops)(enum peer_message_type type, struct slice body);  // may be NULL
    struct buf payload;                                             // of the next call
    struct buf answer;                                              // of the latest
};

extern uint32_t fleet_version;  // at which clusters are founded

struct fleet *fleet_create(uint32_t founders);
void fleet_destroy(struct fleet *self);
// Returns the id of the new node, which runs; 0 when the catalogue refuses it.
uint32_t fleet_join(struct fleet *self, uint32_t through);
void fleet_stop(struct fleet *self, uint32_t node);
void fleet_start(struct fleet *self, uint32_t node);
// Restarts a running node with a new data store, as after corruption.
void fleet_replace_data(struct fleet *self, uint32_t node);
void fleet_run(struct fleet *self, uint32_t ms);
uint64_t fleet_true_time_us(const struct fleet *self);
struct catalog *fleet_catalog(struct fleet *self, uint32_t node);
// Returns NULL when the node is down or has none.
struct replica *fleet_replica(struct fleet *self, uint32_t node, uint64_t shard);
// A filter for `drops`.
bool fleet_is_snapshot(enum peer_message_type type, struct slice body);

// Calls go through a node, and run the fleet until they end, for 3 s at most.
//
// Returns a writer for the command that fleet_order sends to the catalogue.
struct codec_writer fleet_writer(struct fleet *self);
enum status fleet_order(struct fleet *self, uint32_t through);
// Sends the command to the shard of the key instead.
enum status fleet_call(struct fleet *self, uint32_t through, enum command_kind kind,
                       struct slice key);
enum status fleet_keyspace(struct fleet *self, const char *name, uint32_t shards);
struct shard_id fleet_take_shard_id(struct fleet *self, uint32_t through);
// Keys are full keys.
enum status fleet_put(struct fleet *self, uint32_t through, struct slice key, uint64_t value);
enum status fleet_put_pair(struct fleet *self, uint32_t through, struct slice low,
                           struct slice high, struct slice value);
// Returns 0 when the key is absent, UINT64_MAX when the read fails.
uint64_t fleet_get(struct fleet *self, uint32_t through, struct slice key);
uint64_t fleet_get_at(struct fleet *self, uint32_t through, struct slice key,
                      struct command_snapshot snapshot);
// Makes an entry of a node's Raft log unreadable.
void fleet_corrupt_entry(struct fleet *self, uint32_t node, uint64_t shard, uint64_t index);
// Damages the copy of the catalog that a stopped node has stored.
void fleet_damage_stored_catalog(struct fleet *self, uint32_t node);
