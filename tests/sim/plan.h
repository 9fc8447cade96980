// SPDX-License-Identifier: Apache-2.0
// plan.h - what a seed means: the cluster, the load and the faults of one simulated world.
// Invariants: equal seeds draw equal plans; a plan never asks for the impossible: every fault ends,
//             and after the last one the cluster has all the time it is promised.
// Ownership:  values.
// Thread:     pure.
// See:        tests/sim/README.md "Faults"
#pragma once

#include "dataplane/base/cluster_version.h"

#include <stdbool.h>
#include <stdint.h>

enum { SIM_NODES_MAX = 5, SIM_SHARDS_MAX = 6, SIM_KEYS_PER_SHARD_MAX = 6, SIM_CLIENTS_MAX = 8 };
// Each node may add a split by load after the last planned one.
enum {
    SIM_SPLITS_MAX = 14,
    SIM_REGIONS_MAX = 4,
    SIM_HOME_SHARDS_MAX = 40,  // that homes are created with, over a run
    SIM_SWAPS_MAX = 4,
    SIM_SWAP_SHARDS_MAX = 4 * SIM_SWAPS_MAX,  // a replayed command may create a keyspace again
    SIM_ALL_SHARDS_MAX = SIM_SHARDS_MAX + SIM_SPLITS_MAX + SIM_NODES_MAX + 1 + SIM_HOME_SHARDS_MAX +
                         SIM_SWAP_SHARDS_MAX
};

enum sim_fault {
    SIM_FAULT_DROP,        // messages are lost, at random, all the time
    SIM_FAULT_DUPLICATE,   // messages arrive again, later
    SIM_FAULT_REORDER,     // messages overtake each other
    SIM_FAULT_SLOW_NET,    // some messages take very long
    SIM_FAULT_HALVES,      // two groups that do not hear each other
    SIM_FAULT_ONE_WAY,     // some links lose everything in one direction
    SIM_FAULT_BRIDGE,      // two groups, joined by one node that both hear
    SIM_FAULT_ISOLATE,     // the leader of some shard alone
    SIM_FAULT_CATALOG,     // the catalogue loses its majority
    SIM_FAULT_CRASH,       // one node stops and comes back
    SIM_FAULT_CRASH_ALL,   // all at once
    SIM_FAULT_PAUSE,       // one node stands still while its clocks go on
    SIM_FAULT_CLOCK_JUMP,  // a wall clock jumps, by milliseconds or by hours
    SIM_FAULT_CLOCK_RATE,  // monotonic clocks run at different rates, wall clocks drift
    SIM_FAULT_SLOW_DISK,   // syncs take long for a while
    SIM_FAULT_SLOW_CPU,    // turns take long, and gather much
    SIM_FAULT_TRANSFER,    // leaderships are handed over
    SIM_FAULT_RESIGN,      // a node gives all its leaderships away
    SIM_FAULT_ORPHAN,      // a leader is cut off while all others restart at once
    SIM_FAULT_RING,        // each node hears a majority, no two the same one
    SIM_FAULT_FLAP,        // links go down and up again, many times a second
    SIM_FAULT_SLOW_LINK,   // some links take long, for a while
    SIM_FAULT_REPLAY,      // messages arrive once more up to minutes later
    SIM_FAULT_STROBE,      // a wall clock jumps to and fro many times a second
    SIM_FAULT_ROLLING,     // all nodes restart, one after the other
    SIM_FAULT_FULL_DISK,   // see full_disk.h
    SIM_FAULT_SYNC_ERROR,  // a node stops on a sync that failed
    SIM_FAULT_DISK_STALL,  // one sync hangs, for up to many seconds
    SIM_FAULT_LOG_ROT,     // records of a log rot while the node is down
    SIM_FAULT_WIPE,        // a node loses everything, and comes back as another one
    SIM_FAULT_MEMBERS,     // the members of shards change
    SIM_FAULT_COUNT
};
#define SIM_FAULTS_ALL ((UINT64_C(1) << SIM_FAULT_COUNT) - 1)

// A nemesis that looks at the state of the cluster and strikes where it hurts (storm.h). Drawn
// apart from all else; worlds with a storm have other shapes and fewer random faults.
enum sim_storm {
    SIM_STORM_NONE,
    SIM_STORM_LEADERS,    // whoever comes to lead is cut off or crashes before it gets anywhere
    SIM_STORM_MEMBERS,    // members change all the time, leaders are cut off while they do
    SIM_STORM_TRANSFERS,  // leaders hand over, and do not hear what becomes of it
    SIM_STORM_SNAPSHOTS,  // everybody needs snapshots; receivers crash when they have got one
    SIM_STORM_RELEASES,   // lists of leaderships come late, to those who just promised
    SIM_STORM_COMMITS,    // what prepares and resolves transactions comes late, or once more
    SIM_STORM_COUNT
};

// Seeded bugs of the simulator's own ports; each must be caught (mutants_test).
enum sim_mutant {
    SIM_MUTANT_NONE,
    SIM_MUTANT_LYING_DISK,      // says synced, and is not
    SIM_MUTANT_UNKNOWN_FAILED,  // the client takes an unknown outcome for a failure
    SIM_MUTANT_NEW_ID,          // the client repeats a commit under another transaction id
    SIM_MUTANT_OLD_BOOT,        // messages of before a crash reach the next boot
    SIM_MUTANT_WILD_CLOCK,      // monotonic clocks beyond what leases allow for
    SIM_MUTANT_SAME_BOOT,       // a restarted node claims its old boot number
    SIM_MUTANT_STALE_READ,      // a gateway answers a read from what it saw last
    SIM_MUTANT_EAGER_NODE,      // clients use a node before its catalogue is current
    SIM_MUTANT_ASSERTION,       // an assertion fails mid-run, to test how that is reported
    SIM_MUTANT_COUNT
};

enum sim_plan_id {
    SIM_PLAN_CURRENT,      // starts at the newest cluster version
    SIM_PLAN_UPGRADE,      // starts at CLUSTER_VERSION_MIN, and upgrades under faults
    SIM_PLAN_COLLECTIONS,  // these two add the collection workload
    SIM_PLAN_COLLECTIONS_UPGRADE,
    SIM_PLAN_COUNT
};

// The deadline of each call that checks a healed cluster.
#define SIM_FINAL_BUDGET_NS UINT64_C(10000000000)

// How list transactions contend for one list (clients_txn_contention.c).
enum sim_contention {
    SIM_CONTENTION_NONE,
    SIM_CONTENTION_EVEN,     // all clients append to it
    SIM_CONTENTION_READERS,  // one appends, and the others read it
    SIM_CONTENTION_SLOW,     // all append, and one pauses during its interactive transactions
};

struct sim_plan {
    enum sim_plan_id id;
    uint64_t seed;
    enum sim_mutant mutant;
    enum sim_contention contention;
    uint32_t node_count;
    uint32_t member_count;
    uint32_t shard_count;
    uint32_t replicas;  // of a shard
    uint32_t keys_per_shard;
    uint32_t client_count;

    // Phases, virtual time.
    uint64_t warm_ns;
    uint64_t fault_ns;

    // Network.
    uint64_t delay_ns_min;
    uint64_t delay_ns_max;
    // In a world of regions each pair of nodes is so far apart besides, one way; else 0.
    uint64_t far_ns_min;
    uint64_t far_ns_max;
    uint64_t
        byte_ns;  // what a byte of entries or chunks takes of a narrow link; 0 = links are wide
    uint32_t drop_ppm;
    uint32_t duplicate_ppm;
    uint32_t slow_ppm;
    uint64_t slow_ns_max;
    uint32_t replay_ppm;
    uint64_t replay_ns_max;
    bool reorder;

    // Nodes.
    uint64_t sync_ns_min;
    uint64_t sync_ns_max;
    uint64_t flush_ns;
    uint64_t turn_ns_max;
    uint32_t rate_ppm;  // monotonic clocks run at 1 +- this
    uint32_t drift_ppm;
    uint64_t wall_us_max;  // wall clocks are off by up to this from the start
    uint64_t lead_us_max;  // how far ahead a clock may be that others follow; 0 = the product's
    uint64_t support_ns;
    uint64_t trim_lag;           // entries kept for a replica that lags; beyond, it gets a snapshot
    uint64_t digest_ns;          // between comparisons of the replicas' state; 0 = never
    uint32_t digest_slice_size;  // what is digested at one go; 0 = the product's
    uint64_t snapshot_bytes_per_s;
    uint32_t snapshot_chunk_size;
    uint64_t append_size_max;
    uint64_t flush_slow_ns;  // flushes take this much longer
    uint64_t disk_slow_ns;   // thresholds of the watchdog: this, four times and sixteen times it
    uint64_t frontier_ns;
    uint64_t retention_ms;  // of the keyspace, once the load has set it; 0 = the default
    bool sweeps;            // run between compactions
    uint64_t kept_us;       // outcomes and records of transactions; 0 = as long as in production
    uint32_t buffer_table_size;  // 0 = no write buffer
    uint32_t log_segment_size;   // 0 = the log is a simulated store
    uint32_t miss_one_of;        // moves of a cursor, for one that is not cached
    uint32_t tombstones_one_of;  // moves of a limited cursor, for one that gives up
    uint32_t turn_steps;         // 0 = the default
    uint32_t pause_one_of;   // steps of a worker, for one long pause; 0 = all is read on the loop
    uint32_t offload_min;    // point reads of a turn that become one job; 0 = never
    uint64_t debt_every_ns;  // on average; 0 = no store is ever in debt

    // Clients.
    bool busy;  // as much as the clients can, for a shorter time
    uint64_t think_ns_max;
    uint64_t watch_interval_ns;  // how often watchers resolve idle shards
    uint64_t deadline_ns_max;
    uint32_t read_percent;
    uint32_t condition_percent;  // of commits
    uint32_t repeat_percent;     // of commits
    bool sticky;                 // each client keeps to one gateway, mostly
    uint32_t txn_client_count;   // of transactions over several shards; 0 = none in this world
    uint32_t talk_percent;       // of those that append to lists: interactive
    bool tokens;                 // their clients bring timestamps that are ahead of all clocks
    bool ids;                    // and one uses an id for two requests
    bool counts;                 // and one counts ranges over shards
    bool merges;                 // clients race for bounded counters
    bool effects;                // and some emit and consume
    bool traces;                 // each time under another trace
    bool streams;                // and some keep streams open
    bool grants;                 // and one changes grants and tokens
    bool expiry;                 // and some put keys that expire, or hold a lock
    bool sleeper;                // a leader stands still for an hour before the faults begin

    // See collections.md.
    bool collections;
    bool array_indexes;        // which lock release 0.5's client out
    uint64_t index_change_ns;  // the longest pause between two changes by one client
    uint64_t cutoff_lead_us;

    uint64_t split_every_ns;  // at most, between two splits; 0 = none
    uint64_t merge_every_ns;  // likewise for merges of shards
    bool halves;              // some leave the key to the leader

    // See scenarios.h.
    uint32_t size_shift;        // size estimates are inflated by 2^this; 0 = no splits by size
    uint32_t cold_ms;           // before shards merge automatically; 0 = the default
    uint32_t read_age_ms;       // the keyspace's maximum; 0 = none
    uint32_t restore_every_ms;  // at most; 0 = no restores
    uint32_t swap_every_ms;     // likewise for swaps
    bool read_regions;          // they change at random; `regions` is set even without homes
    bool strict;                // the mode of the main keyspace, and of those that are swapped
    bool stamps;                // on all commits
    bool partial_reads;
    bool backup_log;
    bool store_rebuilds;  // any fault may come with the loss of a data store
    bool real_schedule;   // background writes follow the daemon's policy instead of chance

    // An active-active keyspace (homes.h).
    uint32_t region_count;            // 0 = there is none
    uint32_t regions[SIM_NODES_MAX];  // by position
    uint32_t home_page_keys;          // these three: 0 = the product's
    uint32_t home_join_keys;
    uint32_t home_window;
    uint64_t home_retention_ms;  // 0 = the default
    uint64_t region_cut_ns;      // the longest cut; 0 = none
    bool changes_homes;          // homes are given up and added
    bool isolates_homes;         // after the heal, all regions must commit in isolation

    // Faults.
    uint64_t faults;     // bits of enum sim_fault
    uint32_t fault_max;  // no more than so many are begun; shrinking lowers it
    uint64_t fault_every_ns;
    uint64_t fault_lasts_ns;
    uint64_t clock_error_us_max;  // of large errors (wall_clocks.h); 0 = none
    uint64_t degraded_ns;         // how long workloads go on while some nodes stay broken
    enum sim_storm storm;
    bool operates;              // the driver runs, and a steward gives it orders
    uint64_t request_cost_ns;   // loop time charged per request; 0 = no shard gets hot
    bool disasters;             // two nodes are lost at once, and shards are recovered
    bool heal_all;              // before liveness is asked for; else only a majority of each group
    uint32_t old_version;       // at which the cluster is founded (cluster_version.h); 0 = today's
    bool old_nodes;             // nodes run that release until they are restarted, and may go back
    bool keeps_version;         // nodes get the new release, but `cluster upgrade` never runs
    uint64_t upgrade_after_ns;  // into the load: when the rolling upgrade begins; 0 = never
};

// Tells whether frontiers may move. A large clock error can pass the default retention too.
static inline bool sim_plan_collects(const struct sim_plan *self) {
    return self->retention_ms != 0 || self->clock_error_us_max != 0;
}

static inline bool sim_plan_upgrades(const struct sim_plan *self) {
    return self->id == SIM_PLAN_UPGRADE || self->id == SIM_PLAN_COLLECTIONS_UPGRADE;
}

// The version that the cluster is founded at.
static inline uint32_t sim_plan_version(const struct sim_plan *self) {
    return self->old_version != 0 ? self->old_version : CLUSTER_VERSION_MAX;
}

// The plan that a seed runs unless one is named. A third of the seeds upgrade, and a quarter have a
// collection.
enum sim_plan_id sim_plan_of_seed(uint64_t seed);
// faults_allowed masks what may be drawn (SIM_FAULTS_ALL for everything).
void sim_plan_draw(struct sim_plan *self, enum sim_plan_id id, uint64_t seed,
                   uint64_t faults_allowed);
// What a call may take, of budget_ns, that begins after_ns after its operation did. Outcomes are
// kept for so long only: of what is repeated later the cluster knows nothing, and applies it as
// new, as it may. 0 = too late for any call.
uint64_t sim_plan_budget(const struct sim_plan *self, uint64_t after_ns, uint64_t budget_ns);
// What the speed of the simulator is measured with: the same faults, but three nodes, two shards,
// four clients that think a quarter of a second, and two minutes.
void sim_plan_ordinary(struct sim_plan *self);
const char *sim_plan_name(enum sim_plan_id id);
// Returns false if no plan has that name.
bool sim_plan_find(const char *name, enum sim_plan_id *out_id);
const char *sim_fault_name(enum sim_fault fault);
const char *sim_storm_name(enum sim_storm storm);
const char *sim_mutant_name(enum sim_mutant mutant);
// One line for people.
void sim_plan_print(const struct sim_plan *self);
