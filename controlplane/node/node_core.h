// SPDX-License-Identifier: Apache-2.0
// node_core.h - one node without its I/O: groups, gateway, catalogue and gossip composed; the
// process and the simulator both run this.
// Invariants: nothing here reads a clock, a socket or a file: all of it comes through env, the log
//             and the engine given at creation;
//             a member of the catalogue group learns the catalogue from its log alone, every other
//             node from deltas alone.
// Ownership:  the core owns support, clock, table, router, gateway, catalogue and machines;
//             engine, log and env are borrowed and outlive it.
// Thread:     confined to the shard loop.
// See:        controlplane/node/README.md; docs/internals/architecture.md; tests/sim
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/node_watchdog.h"
#include "dataplane/port/job.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_table.h"
#include "storage/raftlog/raftlog.h"
#include "txn/apply/apply.h"
#include "txn/changes/changes.h"
#include "txn/gateway/gateway.h"
#include "txn/homes/homes.h"
#include "txn/router/router.h"
#include "txn/subscription/subscription.h"
#include "txn/trace/trace.h"
#include "txn/watch/watch.h"

struct node_core;

struct node_core_config {
    struct catalog_node self;  // id, incarnation, addresses, region, certificate ...
    uint32_t boot;             // of the data directory, from 1
    uint32_t member_count;     // the catalogue's group at the founding
    struct node_id members[SHARD_REPLICAS_MAX];
    uint32_t founded_version;  // of the cluster (cluster_version.h) when it was founded
    uint32_t cluster_version;  // the highest that this node has seen
    uint32_t needed_version;   // that programs have to speak to run this node; 0 = cluster_version
    uint32_t spoken_version;   // the newest that this program speaks
    const struct env *env;
    const struct jobs *jobs;  // NULL = everything is read on the loop
    uint32_t turn_steps;      // see apply_begin_turn
    struct engine *data;
    struct raftlog *log;
    struct engine *log_engine;  // under `log`, for its statistics; may be NULL
    uint64_t support_duration_ns;
    uint64_t support_interval_ns;
    uint64_t support_record_ns;  // the latest that was made durable; 0 = none
    uint64_t election_ns_min;
    uint64_t resend_ns;
    uint64_t clock_lead_us_max;
    uint64_t clock_doubt_us;
    uint64_t ceiling_window_us;
    uint64_t frontier_interval_ns;
    uint64_t gossip_interval_ns;
    uint32_t calls_max;          // client calls in flight as gateway
    uint32_t served_max;         // calls in flight for other gateways
    uint32_t txns_max;           // transactions over several shards, coordinated here at once
    uint32_t recoveries_max;     // transactions of others that are brought to an end here at once
    uint32_t queue_max;          // see gateway_config
    uint32_t trace_events;       // how many the trace keeps, a power of two; 0 = no trace
    uint32_t read_offload_min;   // see participant_config
    bool tells_waits;            // see participant_config
    bool operates;               // repairs, balances and hands leaders over (node_operations.h)
    bool samples_heat;           // for `shard hot`
    uint32_t shard_pending_max;  // proposals in flight per shard
    uint64_t shard_pending_size_max;
    uint64_t memory_mb;     // see memory_shares.h; 0 = no limit
    uint64_t trim_lag_max;  // see replica_table_config
    struct replica_budgets budgets;
    uint64_t snapshot_bytes_per_s;     // 0 = no bound
    uint32_t snapshot_chunk_size;      // 0 = the default
    uint64_t append_size_max;          // bytes of one append message; 0 = the default
    uint64_t digest_interval_ns;       // how often replicas compare their state; 0 = never
    uint64_t digest_bytes_per_s;       // of what this node's leaders have compared; 0 = no bound
    uint32_t digest_slice_size;        // what is digested at one go; 0 = the default
    struct hlc_ts clock_floor;         // timestamps up to here may have been used; HLC_ZERO = none
    struct node_watchdog_config disk;  // thresholds of syncs of the raft log; 0 = the defaults
    struct replica_brake_limits admission;  // stop 0 = the defaults
    struct catalog_rebuild rebuild;         // the latest durable order (node_recovery.h)
    struct dispatch_limits dispatch;
    struct changes_limits changes;
    struct homes_limits homes;
    uint64_t recovery_hold_us;          // how long an unsafe recovery pauses a keyspace's GC
    uint64_t renewal_retention_us_min;  // idle shards get entries from this retention on; 0 = never
    // The catalogue changed: addresses, keyspaces or shards. May be NULL.
    void (*catalog_changed)(void *ctx);
    void *ctx;
};

// Sensible values for everything but identity, ports and members.
void node_core_config_defaults(struct node_core_config *config);

// Recovers what the engine and the log hold. STATUS_CORRUPT names what cannot be trusted.
NODISCARD enum status node_core_create(const struct node_core_config *config,
                                       struct node_core **out_core, struct err *err);
void node_core_destroy(struct node_core *self);

// Events. A message that does not decode is STATUS_CORRUPT and changes nothing.
NODISCARD enum status node_core_on_message(struct node_core *self, struct node_id from,
                                           enum peer_message_type type, struct bytes *owner,
                                           struct slice body);
void node_core_on_durable(struct node_core *self, const struct log_completion *items,
                          uint32_t count);
// A sync of the raft log was handed to the disk (when raftlog asks the writer to start), and has
// ended (before raftlog_group_done). Whoever runs the core calls both on the loop; the core does
// the rest at its next turn.
void node_core_on_sync_started(struct node_core *self);
void node_core_on_sync_finished(struct node_core *self);
void node_core_on_sync_progress(struct node_core *self);             // see node_watchdog_progressed
void node_core_on_sync_size(struct node_core *self, uint64_t size);  // see node_watchdog_grew

// What the node thinks of the disk under its raft log.
struct node_disk_status {
    enum node_disk_state state;  // NODE_DISK_FAILED: whoever runs the core has to stop it
    uint64_t pending_ns;         // age of the sync under way; 0 = none
    uint64_t last_ns;            // how long the latest one took
    uint64_t worst_ns;           // and the longest since the start
};
void node_core_disk(const struct node_core *self, struct node_disk_status *out);

// The node's confirmed time (hlc_time.h). Timestamps come from it.
uint64_t node_core_wall_us(struct node_core *self);
// Whoever runs the core makes the mark durable when one is wanted, tells when it is, and gives the
// latest as clock_floor to the next start.
bool node_core_clock_wanted(struct node_core *self, struct hlc_ts *out_mark);
void node_core_clock_kept(struct node_core *self, struct hlc_ts mark);
struct hlc_ts node_core_clock_mark(const struct node_core *self);

// Returns a record of support to be made durable, or 0. The caller writes one at a time, tells
// support_record_kept when it is durable, and gives the latest to the next start.
uint64_t node_core_support_wanted(struct node_core *self);

// Versions of the cluster that a node writes down, so that its next start goes by them.
struct node_versions {
    uint32_t needed;  // what other nodes, and the program that runs this one, have to speak
    uint32_t known;   // the cluster's, as far as it is known here
};
// Whoever runs the core cuts off nodes that do not speak the needed version, makes both durable
// when that is wanted, and tells when they are. They go up only.
bool node_core_versions_wanted(const struct node_core *self, struct node_versions *out);
void node_core_versions_kept(struct node_core *self, struct node_versions kept);

// The cluster's version that this node goes by: known and durable.
uint32_t node_core_cluster_version(const struct node_core *self);
// True while that version is below CLUSTER_VERSION_MIN. The node then opens only its replica of the
// catalog, leaves its shards untouched, and keeps trying to raise the cluster to that version. The
// shards open once node_core_versions_kept reports it. The caller must refuse clients until then.
bool node_core_is_migrating(const struct node_core *self);
// Lists the nodes that the migration is waiting for, and returns their number. With none, it is
// waiting for the catalog's quorum, or is about to end.
uint32_t node_core_migration_waits_for(const struct node_core *self,
                                       struct node_id out[CATALOG_RAISE_NODES_MAX]);

uint64_t node_core_deadline_ns(const struct node_core *self);
void node_core_on_time(struct node_core *self);
// Ends a turn: works everything off, then hands the gathered group to the log writer.
void node_core_turn(struct node_core *self);

// Trim certificate: remembers what is applied now (flush_begin), the caller flushes the data
// engine, then tells (flush_done).
// flush_begin is false when nothing was applied since the last flush.
bool node_core_flush_begin(struct node_core *self);
void node_core_flush_done(struct node_core *self, bool flushed);
// A snapshot that was taken in waits for a flush: better soon than in time.
bool node_core_flush_wanted(const struct node_core *self);

struct router *node_core_router(struct node_core *self);
struct participant *node_core_participant(struct node_core *self);
// Where clients' requests go.
struct gateway *node_core_gateway(struct node_core *self);
struct subscriptions *node_core_subscriptions(struct node_core *self);
struct watches *node_core_watches(struct node_core *self);
struct homes *node_core_homes(struct node_core *self);
// Returns the timers that each turn fires (timers.h).
struct heap *node_core_timers(struct node_core *self);
struct catalog *node_core_catalog(struct node_core *self);
struct replica_table *node_core_table(struct node_core *self);
struct apply *node_core_apply(struct node_core *self);
// What happened lately to transactions here; NULL when nothing is noted.
struct trace *node_core_trace(struct node_core *self);
// NULL without config.samples_heat.
struct heat *node_core_heat(struct node_core *self);
struct support *node_core_support(struct node_core *self);
struct hlc_clock *node_core_hlc(struct node_core *self);
// True once this node stands in the catalogue as it describes itself.
bool node_core_is_registered(const struct node_core *self);

// True once this node's catalogue is as new as what a majority of the members say (or it leads
// them), or after
// 3 s without such word, since data must be served while the control plane has no majority. Stays
// true.
bool node_core_is_current(struct node_core *self);
// Returns whether the catalogue's leader, or a majority of its replicas, has no newer version.
bool node_core_is_confirmed_current(struct node_core *self);
// Returns whether that was so at any time since the start.
bool node_core_was_confirmed(struct node_core *self);
// Returns whether the catalog can be trusted to hold every acknowledged creation.
bool node_core_is_fresh(struct node_core *self);
// The error for something that the catalogue lacks, such as a "topic". NOT_FOUND is final, so it is
// UNAVAILABLE from a start or a loss of contact until a quorum has confirmed the catalog.
enum status node_core_not_found(struct node_core *self, const char *what, struct slice name,
                                struct err *err);
// True when this node and every other that spoke within the last second hold that version of the
// catalogue, and serve by it.
bool node_core_all_hold(const struct node_core *self, uint64_t version);
// Tells whether a node is known to hold that version of the catalogue.
bool node_core_holds(const struct node_core *self, struct node_id node, uint64_t version);

// True while the node looks for what is left of erased keyspaces.
bool node_core_is_erasing(const struct node_core *self);

// What one node says about its replica of a shard.
struct node_replica_status {
    struct node_id node;
    bool present;
    struct replica_frontiers frontiers;
};

// What the shard's leader says about the members.
struct node_members_status {
    struct node_id leader;  // 0 = no leader answered
    uint64_t term;
    uint64_t config_epoch;     // in use
    uint64_t committed_epoch;  // of the latest that is committed
    uint64_t last;             // of its log
    uint32_t count;
    struct shard_replica members[SHARD_MEMBERS_MAX];
    uint64_t matches[SHARD_MEMBERS_MAX];  // how far each one's log is known to equal the leader's
    struct replica_members_progress progress;
    uint64_t waited_ms;  // in the step of the progress
};

// Returns whether this node's move of the shard awaits only the heartbeats of both quorums.
bool node_core_is_confirming_move(const struct node_core *self, struct shard_id shard);

enum { NODE_STATUS_NODES_MAX = SHARD_MEMBERS_MAX + SHARD_REPLICAS_MAX };

// Asks every replica of a shard, the nodes that are to hold one and some others for its frontiers;
// ends after 500 ms with those that answered.
struct node_status_call {
    struct shard_id shard;
    uint32_t other_count;
    struct node_id others[SHARD_REPLICAS_MAX];
    void (*done)(struct node_status_call *self, const struct node_replica_status *items,
                 uint32_t count);
    struct node_members_status members;  // out, of the leader of the highest term that answered
    // private
    uint64_t id;
    uint64_t deadline_ns;
    uint32_t expected;
    uint32_t count;
    struct node_replica_status items[NODE_STATUS_NODES_MAX];
    struct node_status_call *next;
};
// STATUS_NOT_FOUND for an unknown shard; done may be called before this returns.
NODISCARD enum status node_core_shard_status(struct node_core *self, struct node_status_call *call);

struct node_upgrade_node {
    struct node_id id;
    bool left_out;
    uint32_t spoken;    // the newest version that its program speaks; 0 = it has not answered
    uint32_t prepared;  // what it has written down that its programs have to speak
    bool lacks;         // what the step needs
};

// Raises the cluster's version to the newest that this program speaks: asks all nodes of the
// catalogue, has them prepare, and proposes the command. A migrating node raises it only to
// CLUSTER_VERSION_MIN, and suspends its own attempts for the call.
struct node_upgrade_call {
    const uint32_t *without;  // ids of nodes that are gone for good and are not asked
    uint32_t without_count;
    // OK; FAILED_PRECONDITION without a text when nodes lack what `step` needs, see `nodes`; else
    // the catalogue's answer.
    void (*done)(struct node_upgrade_call *self, enum status status, struct slice text);
    // read-only
    uint32_t version;
    enum node_upgrade_step { NODE_UPGRADE_ASK, NODE_UPGRADE_PREPARE, NODE_UPGRADE_RAISE } step;
    uint32_t node_count;
    struct node_upgrade_node nodes[CATALOG_RAISE_NODES_MAX];
    uint64_t deadline_ns;  // private
};
// FAILED_PRECONDITION while another one is under way here; else done is called, later.
NODISCARD enum status node_core_upgrade(struct node_core *self, struct node_upgrade_call *call);
