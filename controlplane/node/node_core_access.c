// SPDX-License-Identifier: Apache-2.0
// Passes the functions of the core's public headers on to the parts that implement them.
#include "controlplane/node/catalog/node_register.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_heartbeat.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/node/node_quota.h"
#include "controlplane/node/node_streams.h"
#include "controlplane/node/shards/node_members.h"
#include "controlplane/node/shards/node_replicas.h"

// --- The lane

struct replica_table *node_core_table(struct node_core *self) {
    return self->lane.table;
}

struct apply *node_core_apply(struct node_core *self) {
    return self->lane.apply;
}

struct participant *node_core_participant(struct node_core *self) {
    return self->lane.participant;
}

struct changes *node_core_changes(struct node_core *self) {
    return self->lane.changes;
}

struct router *node_core_router(struct node_core *self) {
    return self->lane.router;
}

struct gateway *node_core_gateway(struct node_core *self) {
    return self->lane.gateway;
}

struct collection_service *node_core_collections(struct node_core *self) {
    return self->lane.collections;
}

struct trace *node_core_trace(struct node_core *self) {
    return self->lane.trace;
}

struct heat *node_core_heat(struct node_core *self) {
    return self->lane.heat;
}

struct node_retention *node_core_retention(struct node_core *self) {
    return self->lane.retention;
}

struct node_stamps *node_core_stamps(struct node_core *self) {
    return self->lane.stamps;
}

struct heap *node_core_timers(struct node_core *self) {
    return &self->lane.timers;
}

bool node_core_removal_waits(const struct node_core *self) {
    return node_replicas_removal_waits(self->lane.replicas);
}

bool node_core_is_confirming_move(const struct node_core *self, struct shard_id shard) {
    const struct node_watch *watch = node_members_find(self->lane.members, shard);
    return watch != NULL && watch->progress.due_ns != 0;
}

enum status node_core_shard_status(struct node_core *self, struct node_status_call *call) {
    return node_status_ask(self->lane.status, call);
}

void node_core_split(struct node_core *self, struct node_split_call *call) {
    node_splits_start(self->lane.splits, call);
}

// --- Streams and peers

struct dispatch *node_core_dispatch(struct node_core *self) {
    return node_streams_dispatch(self->streams);
}

struct subscriptions *node_core_subscriptions(struct node_core *self) {
    return node_streams_subscriptions(self->streams);
}

struct watches *node_core_watches(struct node_core *self) {
    return node_streams_watches(self->streams);
}

struct support *node_core_support(struct node_core *self) {
    return &self->support;
}

struct node_link_status node_core_link_status(const struct node_core *self, struct node_id peer) {
    return node_detours_status(self->detours, peer);
}

// --- The disk

void node_core_on_sync_started(struct node_core *self) {
    node_disk_on_sync_started(self->disk);
}

void node_core_on_sync_progress(struct node_core *self) {
    node_disk_on_sync_progress(self->disk);
}

void node_core_on_sync_size(struct node_core *self, uint64_t size) {
    node_disk_on_sync_size(self->disk, size);
}

void node_core_on_sync_finished(struct node_core *self) {
    node_disk_on_sync_finished(self->disk);
}

void node_core_disk(const struct node_core *self, struct node_disk_status *out) {
    node_disk_describe(self->disk, out);
}

void node_core_share_fairly(struct node_core *self, uint64_t quantum) {
    node_disk_share_fairly(self->disk, quantum);
}

// --- The clock

struct hlc_clock *node_core_hlc(struct node_core *self) {
    return &self->hlc;
}

uint64_t node_core_wall_us(struct node_core *self) {
    return node_clock_wall_us(self->clock);
}

uint64_t node_core_machine_time_us(const struct node_core *self) {
    return env_wall_us(self->outer);
}

uint64_t node_core_certificate_time_us(struct node_core *self) {
    return node_clock_certificate_time_us(self->clock);
}

uint64_t node_core_log_hlc(void *core, uint64_t stamped) {
    const struct node_core *self = core;
    return node_clock_log_hlc(self->clock, stamped);
}

struct node_clock_status node_core_clock_status(const struct node_core *self) {
    return node_clock_status(self->clock);
}

bool node_core_clock_trust(struct node_core *self) {
    return node_clock_trust(self->clock);
}

struct hlc_ts node_core_clock_mark(const struct node_core *self) {
    return node_clock_mark(self->clock);
}

bool node_core_clock_wanted(struct node_core *self, struct hlc_ts *out_mark) {
    return node_clock_mark_wanted(self->clock, router_stats(self->lane.router).calls, out_mark);
}

void node_core_clock_kept(struct node_core *self, struct hlc_ts mark) {
    node_clock_mark_kept(self->clock, mark);
}

const struct hlc_skew *node_core_skew(const struct node_core *self) {
    return node_skew_measurements(self->clock);
}

bool node_core_may_coordinate(const struct node_core *self, char text[NODE_SKEW_TEXT_SIZE]) {
    return node_skew_may_coordinate(self->clock, text);
}

// --- The catalog

struct catalog *node_core_catalog(struct node_core *self) {
    return self->catalog;
}

struct node_grants *node_core_grants(const struct node_core *self) {
    return self->grants;
}

bool node_core_store_catalog(struct node_core *self) {
    return node_stored_catalog_write(self->stored_catalog);
}

bool node_core_is_registered(const struct node_core *self) {
    return node_register_is_done(self->registration);
}

bool node_core_is_current(struct node_core *self) {
    return node_gossip_is_current(self->gossip);
}

bool node_core_is_confirmed_current(struct node_core *self) {
    return node_gossip_is_confirmed_current(self->gossip);
}

bool node_core_was_confirmed(struct node_core *self) {
    return node_gossip_was_confirmed(self->gossip);
}

bool node_core_is_fresh(struct node_core *self) {
    return node_gossip_is_fresh(self->gossip);
}

enum status node_core_not_found(struct node_core *self, const char *what, struct slice name,
                                struct err *err) {
    if (node_core_is_fresh(self)) { return err_not_found(err, what, name); }
    return err_set(err, STATUS_UNAVAILABLE,
                   "this node does not know the %s, but its catalog may be out of date", what);
}

bool node_core_all_hold(const struct node_core *self, uint64_t version) {
    return node_gossip_all_hold(self->gossip, version);
}

bool node_core_holds(const struct node_core *self, struct node_id node, uint64_t version) {
    return node_gossip_holds(self->gossip, node, version);
}

// --- The cluster version

uint32_t node_core_cluster_version(const struct node_core *self) {
    return *node_version_in_use(self->version);
}

bool node_core_versions_wanted(const struct node_core *self, struct node_versions *out) {
    return node_version_wanted(self->version, out);
}

bool node_core_is_migrating(const struct node_core *self) {
    return node_version_is_migrating(self->version);
}

uint32_t node_core_migration_waits_for(const struct node_core *self,
                                       struct node_id out[CATALOG_RAISE_NODES_MAX]) {
    return node_version_waits_for(self->version, out);
}

enum status node_core_upgrade(struct node_core *self, struct node_upgrade_call *call) {
    return node_version_upgrade(self->version, call);
}

// --- Operations

const struct operations *node_core_operations(struct node_core *self) {
    if (!node_heartbeats_are_running(self->heartbeats)) { return NULL; }
    node_heartbeats_update(self->heartbeats, env_now(self->config.env));
    return self->operations;
}

bool node_core_has_heartbeats(const struct node_core *self) {
    return node_heartbeats_are_complete(self->heartbeats);
}

struct operations_health node_core_health_of(const struct node_core *self, struct node_id node) {
    return node_heartbeats_health_of(self->heartbeats, node);
}

const char *node_core_clock_fault(struct node_core *self, struct node_id node) {
    return node_heartbeats_clock_fault(self->heartbeats, node);
}

void node_core_set_free_percent(struct node_core *self, uint32_t percent) {
    node_heartbeats_set_free_percent(self->heartbeats, percent);
}

void node_core_set_encrypted(struct node_core *self) {
    node_heartbeats_set_encrypted(self->heartbeats);
}

uint64_t node_core_left_ms(const struct node_core *self, const struct catalog_keyspace *keyspace) {
    return operations_left_ms(self->operations, keyspace);
}

uint32_t node_core_hot_shards(const struct node_core *self,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]) {
    return node_load_hot_shards(self->lane.load, out);
}

const struct operations_history *node_core_load_history(const struct node_core *self) {
    return node_load_history(self->lane.load);
}

uint64_t node_quota_used(const struct node_core *self, uint32_t keyspace) {
    return node_quotas_used(self->quotas, keyspace);
}
