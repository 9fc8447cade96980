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
#include "controlplane/node/catalog/node_grants.h"
#include "controlplane/node/catalog/node_version.h"
#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/node_detour.h"
#include "controlplane/node/node_disk.h"
#include "controlplane/node/shards/node_split.h"
#include "controlplane/node/shards/node_status.h"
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
    uint64_t memory_mb;        // see memory_shares.h; 0 = no limit
    uint64_t commit_size_max;  // see collection_config
    uint64_t trim_lag_max;     // see replica_table_config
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

void node_core_disk(const struct node_core *self, struct node_disk_status *out);

// The node's confirmed time (hlc_time.h). Timestamps come from it.
uint64_t node_core_wall_us(struct node_core *self);
// Whoever runs the core makes the mark durable when one is wanted, tells when it is, and gives the
// latest as clock_floor to the next start.
bool node_core_clock_wanted(struct node_core *self, struct hlc_ts *out_mark);
void node_core_clock_kept(struct node_core *self, struct hlc_ts mark);
struct hlc_ts node_core_clock_mark(const struct node_core *self);
struct node_clock_status node_core_clock_status(const struct node_core *self);
// Confirms the wall clock until its next step or boot. False for a quarantined clock.
bool node_core_clock_trust(struct node_core *self);
// The time for checking peers' certificates. After a boot it is the machine's: by a lagging time,
// a renewed certificate would not be valid yet, and no peer could ever confirm the clock.
uint64_t node_core_certificate_time_us(struct node_core *self);
// The machine's clock, confirmed or not.
uint64_t node_core_machine_time_us(const struct node_core *self);
// A log_hlc_fn of a struct node_core.
uint64_t node_core_log_hlc(void *core, uint64_t stamped);
// These two are as in node_skew.h.
const struct hlc_skew *node_core_skew(const struct node_core *self);
bool node_core_may_coordinate(const struct node_core *self, char text[NODE_SKEW_TEXT_SIZE]);

// Returns a record of support to be made durable, or 0. The caller writes one at a time, tells
// support_record_kept when it is durable, and gives the latest to the next start.
uint64_t node_core_support_wanted(struct node_core *self);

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
// Returns whether the removal of a replica waits for a flush.
bool node_core_removal_waits(const struct node_core *self);
// Updates the stored copy of the catalog, as each flush does. Returns true if it changed.
bool node_core_store_catalog(struct node_core *self);

struct router *node_core_router(struct node_core *self);
struct participant *node_core_participant(struct node_core *self);
// Where clients' requests go.
struct gateway *node_core_gateway(struct node_core *self);
struct collection_service *node_core_collections(struct node_core *self);
struct subscriptions *node_core_subscriptions(struct node_core *self);
struct watches *node_core_watches(struct node_core *self);
struct dispatch *node_core_dispatch(struct node_core *self);
struct changes *node_core_changes(struct node_core *self);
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
struct node_grants *node_core_grants(const struct node_core *self);
struct node_retention *node_core_retention(struct node_core *self);
struct node_stamps *node_core_stamps(struct node_core *self);
struct node_link_status node_core_link_status(const struct node_core *self, struct node_id peer);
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

// Returns whether this node's move of the shard awaits only the heartbeats of both quorums.
bool node_core_is_confirming_move(const struct node_core *self, struct shard_id shard);

// STATUS_NOT_FOUND for an unknown shard; done may be called before this returns.
NODISCARD enum status node_core_shard_status(struct node_core *self, struct node_status_call *call);

// done may be called before this returns.
void node_core_split(struct node_core *self, struct node_split_call *call);

// Raises the cluster version (see struct node_upgrade_call).
// FAILED_PRECONDITION while another one is under way here; else done is called, later.
NODISCARD enum status node_core_upgrade(struct node_core *self, struct node_upgrade_call *call);
