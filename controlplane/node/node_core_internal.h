// SPDX-License-Identifier: Apache-2.0
// node_core_internal.h - the struct behind node_core.h, shared by the files that make it up.
// Invariants: see node_core.h.
// Ownership:  see node_core.h.
// Thread:     confined to the shard loop.
// See:        controlplane/node/README.md
#pragma once

#include "controlplane/node/health/node_health.h"
#include "controlplane/node/host/node_host.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/shards/node_stamps.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/hlc/hlc_time.h"
#include "dataplane/replica/replica_members.h"

#include <stddef.h>

// A shard whose members are changing, and how far its leader, which is here, is.
struct node_watch {
    struct shard_id shard;
    struct replica_members_progress progress;
    uint64_t report_due_ns;  // when the catalogue may be told (again)
};

// The durable clock mark.
struct node_clock_mark {
    struct hlc_ts stored;
    struct hlc_ts withheld;  // found at boot, and too far ahead to enter the HLC; zero = none
    struct hlc_ts covered;   // what `stored` would be without a withheld mark
    struct hlc_ts covering;  // likewise, of the write under way
    uint64_t calls;          // of clients, at the latest check
};

// FRONTIER entries of the shards that are led here.
struct node_retain {
    uint32_t position;  // in the table: the next look begins behind it
    struct node_frontier *proposed;
    uint64_t jump_us;    // how far unconfirmed time has jumped forward in this boot
    uint64_t jumped_ns;  // when it last did
    struct node_history *histories;
    uint32_t history_count;
    uint32_t history_capacity;
    struct node_followed *followed;  // keyspaces
};

struct node_seal {
    uint64_t catalog_version;  // that was last seen
    uint32_t position;         // in the table of replicas
    uint32_t left;             // shards still to check
    uint32_t in_flight;
};

// The node's own attempts to raise the cluster to CLUSTER_VERSION_MIN.
struct node_migration {
    struct node_upgrade_call call;
    uint64_t due_ns;      // of the next attempt
    uint64_t overdue_ns;  // from then on, a node that has not answered counts as missing
    uint32_t missing_count;
    struct node_id missing[CATALOG_RAISE_NODES_MAX];
};

// Background work. Each task runs once at startup, and then whenever it has been scheduled.
enum node_task {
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
    struct env env;                  // with the wall clock that the node goes by
    uint32_t cluster_version;        // of the catalogue, as far as it is known here and durable
    struct node_versions versions_kept;
    struct node_versions versions_wanted;
    struct node_upgrade_call *upgrade;  // under way here, or NULL
    struct router_call upgrade_call;
    struct buf upgrade_payload;
    struct node_migration migration;
    bool flush_covers_shards;  // the latest flush began after the migration
    struct hlc_time time;
    struct node_clock_mark mark;
    struct support support;
    struct hlc_clock hlc;
    struct catalog *catalog;
    struct catalog_machine *catalog_machine;  // NULL until this node is a member
    struct apply *apply;
    struct trace *trace;  // NULL = nothing is noted
    struct heat *heat;    // likewise
    struct replica_table *table;
    struct participant *participant;
    struct router *router;
    struct gateway *gateway;
    struct buf scratch;
    struct node_host host;

    // Streams.
    struct env streams_env;
    struct node_stamp_table stamps;
    struct heap timers;
    struct heap task_timers;  // fire before a turn, whereas `timers` fire within it
    struct timer tasks[NODE_TASK_COUNT];
    struct node_letter *letters;  // from this node to itself
    struct timer letter_timer;
    struct dispatch *dispatch;
    struct changes *changes;
    struct subscriptions subscriptions;
    struct watches range_watches;

    struct node_watchdog watchdog;
    uint64_t quantum;           // see node_core_share_fairly
    enum node_disk_state disk;  // what was acted upon
    uint64_t slow_syncs;        // likewise
    bool disk_kept_leaders;     // since their voters were burdened

    struct hlc_skew skew;
    enum hlc_skew_state skew_state;  // what was acted upon
    bool skew_dirty;                 // an answer came since
    bool gave_away;                  // in this quarantine
    uint64_t offer_due_ns;           // when leaderships are offered again
    uint32_t next_node;              // the catalog's next node ID, as last seen
    uint64_t joined_ns;              // when this node learned of the newest node
    uint64_t skew_group_epoch;       // of the catalog's replica, when the votes were computed
    uint32_t skew_first_new_node;    // of the rebuild order, likewise

    bool catalog_dirty;
    uint64_t stored_version;  // of the stored copy of the catalog; 0 = there is none
    uint64_t opened_version;  // catalogue version up to which replicas were opened
    bool waits_for_catalog;   // a replica was not opened for a gap in it
    bool removal_waits;       // of a replica, for a flush
    bool wants_flush;         // to repair the log, or to free the space of a remnant
    struct node_splits *splits;
    struct node_absorb *absorb;
    struct node_detours *detours;
    struct node_retain retain;
    struct node_seal seal;
    struct node_grants grants;
    uint64_t told_version;  // of the catalogue: the latest that this node said it holds
    struct node_heard heard[CATALOG_NODES_MAX];
    uint32_t heard_count;
    uint64_t started_ns;
    bool current;          // the catalogue is as new as others say
    bool was_confirmed;    // and a quorum has said so since the start
    uint64_t isolated_ns;  // when it last heard no quorum of the catalog; 0 = it has caught up

    struct router_call epoch_call;  // in flight while its `done` is set
    struct buf epoch_payload;

    // Registration.
    struct router_call register_call;
    struct buf register_payload;
    bool registering;
    bool registered;

    // Shards led here whose members are to change, or whose change the catalogue has not heard of.
    struct node_watch *watches;
    uint32_t watch_count;
    uint32_t watch_capacity;
    struct router_call report_call;
    struct buf report_payload;
    bool reporting;
    uint32_t report_position;  // watches are reported in turn
    struct shard_id *refused;  // of this node's replicas: their logs cannot be trusted
    uint32_t refused_count;

    struct node_operations *operations;
    struct node_quota *quotas;  // a table of the keyspaces that have one
    struct node_load *load;
    bool shy;  // it leads nothing that another node can

    // Diagnostics.
    struct node_status_call *status_head;
    struct timer status_timer;  // the earliest deadline of those calls
    uint64_t status_id;
};

// Runs the task no later than `at_ns`.
static inline void node_core__schedule(struct node_core *self, enum node_task task,
                                       uint64_t at_ns) {
    timer_by(&self->task_timers, &self->tasks[task], at_ns);
}

// Runs the task now, unless it is waiting for its next interval.
static inline void node_core__resume(struct node_core *self, enum node_task task) {
    if (!heap_has(&self->tasks[task].node)) { node_core__schedule(self, task, TIMER_AT_ONCE); }
}

// node_core.c: does what a start does for the stored shards. The next turn opens their replicas.
void node_core__open_shards(struct node_core *self);

// node_catalog_group.c
// Puts the voters of the catalogue into `out`, and returns their number.
uint32_t node_core__group(const struct node_core *self, struct node_id out[SHARD_REPLICAS_MAX]);
// Creates the catalogue, and loads it when a replica of that incarnation lives here; 0 = none does.
enum status node_core__group_load(struct node_core *self, uint64_t *out_incarnation,
                                  struct err *err);
const struct state_machine *node_core__group_machine(struct node_core *self);
// Exchanges support with the voters, so that a node without replicas compares its clock too.
void node_core__group_peers(struct node_core *self);
// Removes the replica of the catalogue when the delta shows that it is no member.
void node_core__group_check(struct node_core *self, struct slice delta);

// node_epoch.c
// Returns the term of this node's catalog replica if that term still needs an epoch, or else 0.
uint64_t node_core__term_without_epoch(const struct node_core *self);
void node_core__epoch_check(struct node_core *self);

// node_freshness.c: call it before a peer counts as heard.
void node_core__freshness_update(struct node_core *self);

// node_operations.c
void node_core__operations_init(struct node_core *self);
// After the router's end.
void node_core__operations_deinit(struct node_core *self);
enum status node_core__on_beat(struct node_core *self, struct node_id from, struct slice body);
enum replica_fitness node_core__fitness(void *ctx, struct node_id node);
// Brings the next round forward.
void node_core__operations_hurry(struct node_core *self);
// Measures stalls of the event loop; called at every wakeup.
void node_core__note_wake(struct node_core *core, uint64_t now_ns);
void node_core__operations_on_time(void *ctx);

// node_load.c
void node_core__load_create(struct node_core *core, struct operations *operations);
void node_core__load_destroy(struct node_core *core);
bool node_core__measures_load(const struct node_core *core);
// Called after operations_look.
void node_core__load_measure(struct node_core *core, uint64_t now_ns);
// Returns the key at which a hot shard should split now, or NULL. The caller unrefs it.
struct bytes *node_core__load_split_key(struct node_core *core, struct shard_id *out_shard,
                                        struct node_id *out_to);
void node_core__load_split_done(struct node_core *core, struct shard_id left, struct shard_id right,
                                struct node_id to);

// node_streams.c
// The replicas' side lives longer than the router, the gateway's side shorter.
void node_core__sources_create(struct node_core *self);
void node_core__sources_destroy(struct node_core *self);
void node_core__streams_init(struct node_core *self);
void node_core__streams_deinit(struct node_core *self);

// node_disk.c
// The table must be there.
void node_core__disk_init(struct node_core *self);
void node_core__disk_turn(struct node_core *self);

// node_clock.c
// The clock's HLC must be initialized.
void node_core__clock_init(struct node_core *self);
// Judges the clocks, and moves the time accordingly.
void node_core__clock_judge(struct node_core *self);
void node_core__trace_init(struct node_core *self);

// node_skew.c
// Support must be initialized.
void node_core__skew_init(struct node_core *self);
// The catalogue or the peers changed: who counts, and where they are.
void node_core__skew_peers(struct node_core *self);
// As the latest exchanges show it.
enum router_wall node_core__wall_of(void *ctx, struct node_id node);
// After a boot: lets majorities count once the catalogue has told which nodes there are.
void node_core__skew_complete(struct node_core *self);
// Judges when an answer came or `due`, and acts on it.
void node_core__skew_turn(struct node_core *self, bool due);

// node_gossip.c
void node_core__gossip_on_time(void *ctx);
enum status node_core__on_catalog(struct node_core *self, struct node_id from, struct slice body);

// node_replicas.c
// After a change of the catalogue.
void node_core__take_removals(struct node_core *self);
// Opens, removes and opens anew what the catalogue says about the replicas of this node.
void node_core__place_replicas(struct node_core *self);
// Uses `fallback`, which may be NULL, if the catalog lacks the shard.
void node_core__describe_shard(struct node_core *self, struct shard_id shard,
                               const struct shard_descriptor *fallback);
const struct shard_descriptor *node_core__wanted(void *ctx, struct shard_id shard,
                                                 uint64_t incarnation);

// node_seal.c
void node_core__seal_on_time(void *ctx);
void node_core__seal_turn(struct node_core *self);

// node_retention.c
void node_core__retain_on_time(void *ctx);
// Returns this node's copy of the hold of the keyspace's first shard, and keeps it fresh. NULL: the
// shard needs none.
const struct command_hold *node_core__first_hold(struct node_core *self,
                                                 const struct shard_descriptor *shard);
// Frees the copies that are no longer used. Without a router, `all` frees the others too.
void node_core__forget_first_holds(struct node_core *self, bool all);
// Returns the key at which to split etcd's leases off a shard, or NULL. The caller owns it.
struct bytes *node_core__lease_split_key(struct node_core *self,
                                         const struct shard_descriptor *shard);

// node_split.c
void node_core__splits_create(struct node_core *self);
// After the router's end.
void node_core__splits_destroy(struct node_core *self);
// Begins to look for shards that are too large.
void node_core__splits_begin(struct node_core *self);
// Reports right halves that the catalogue lacks. The first leader of one does so at once.
void node_core__report_splits(struct node_core *self, bool first);
void node_core__on_split(void *ctx, const struct shard_descriptor *left,
                         const struct shard_descriptor *right);
enum replica_split_outcome node_core__split_outcome(void *ctx, const struct shard_split *split,
                                                    const struct log_entry *entry);
// Returns for how long a shard may hold back prepares before a split or a merge.
uint64_t node_core__pause_ns(const struct node_core *self);
// Returns whether the replica leads, and the catalog allows a split of its shard.
bool node_core__can_split(const struct node_core *self, const struct replica *replica);
enum status node_core__may_split(void *ctx, const struct shard_descriptor *shard,
                                 struct shard_id right, uint64_t *out_pause_ns, struct err *err);

// node_members.c
// A shard led here may have something to change or to report.
void node_core__watch(struct node_core *self, struct shard_id shard);
const struct node_watch *node_core__watch_find(const struct node_core *self, struct shard_id shard);
void node_core__members_on_time(void *ctx);

// node_register.c
void node_core__register_on_time(void *ctx);

// node_version.c
// The configuration must be there.
void node_core__version_init(struct node_core *self);
// After a change of the catalogue.
void node_core__version_learn(struct node_core *self);
enum status node_core__on_version(struct node_core *self, struct node_id from, struct slice body);
void node_core__version_on_time(void *ctx);
// Ends an upgrade under way; after the router's end.
void node_core__version_end(struct node_core *self);

// node_status.c
enum status node_core__on_status(struct node_core *self, struct node_id from, struct slice body);

// node_host.c
void node_core__host_init(struct node_core *self);
void node_core__host_deinit(struct node_core *self);
