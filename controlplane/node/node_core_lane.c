// SPDX-License-Identifier: Apache-2.0
// Creates the lane, and connects its callbacks to its parts and to the rest of the node.
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_controller.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_streams.h"
#include "controlplane/node/shards/node_load.h"
#include "controlplane/node/shards/node_members.h"
#include "controlplane/node/shards/node_merge.h"
#include "controlplane/node/shards/node_readers.h"
#include "controlplane/node/shards/node_replicas.h"
#include "controlplane/node/shards/node_retention.h"
#include "controlplane/node/shards/node_seal.h"
#include "controlplane/node/shards/node_stamps.h"
#include "dataplane/base/memory_shares.h"
#include "txn/apply/apply_remnant.h"
#include "txn/apply/apply_sweep.h"
#include "txn/collection/collection.h"

#include <assert.h>

enum { ATTEMPT_NS = 500000000 };

// --- The state machine and the parts

void node_core__create_apply(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    struct node_lane *lane = &self->lane;
    lane->self = config->self.id;
    lane->env = config->env;
    heap_init(&lane->timers);
    if (config->trace_events != 0) {
        lane->trace = trace_create(config->trace_events,
                                   (struct trace_clock){self->clock, node_clock_trace_now});
    }
    self->host.apply = lane->apply = apply_create(config->data);
    apply_set_trace(lane->apply, lane->trace);
    apply_set_jobs(lane->apply, config->jobs);
    apply_keep_remnants(lane->apply);
}

void node_core__create_shard_parts(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    struct node_lane *lane = &self->lane;
    struct catalog *catalog = self->catalog;
    if (config->samples_heat) {
        lane->heat = heat_create(self->host.started_ns, catalog_shard_map(catalog));
    }
    lane->replicas = node_replicas_create(
        lane, &(struct node_replicas_config){self, catalog, self->group, config->log});
    lane->members =
        node_members_create(lane, &(struct node_members_config){self, catalog, self->operations,
                                                                &self->tasks[NODE_TASK_MEMBERS]});
    lane->splits = node_splits_create(
        lane, &(struct node_splits_config){self, catalog, self->operations, &self->support});
    const struct node_merges_config merges = {self,         catalog,    self->group,
                                              self->gossip, &self->hlc, &self->support};
    lane->merges = node_merges_create(lane, &merges);
    const struct node_load_config load = {catalog, self->operations, self->gossip,
                                          self->host.started_ns};
    lane->load = node_load_create(lane, &load);
    const struct node_retention_config retention = {
        .catalog = catalog,
        .clock = self->clock,
        .gossip = self->gossip,
        .task = &self->tasks[NODE_TASK_RETAIN],
        .recovery_hold_us = config->recovery_hold_us,
        .renewal_retention_us_min = config->renewal_retention_us_min,
    };
    lane->retention = node_retention_create(lane, &retention);
    lane->seal =
        node_seal_create(lane, &(struct node_seal_config){catalog, &self->tasks[NODE_TASK_SEAL]});
    const struct node_readers_config readers = {self, catalog, self->clock, config->self.region,
                                                &self->tasks[NODE_TASK_READ_AGE]};
    lane->readers = node_readers_create(lane, &readers);
    lane->stamps = node_stamps_create(lane, &(struct node_stamps_config){catalog, &self->hlc});
    lane->status = node_status_create(
        lane, &(struct node_status_config){catalog, &self->support, &self->scratch});
}

// --- The replica table

static const struct state_machine *machine_for(void *ctx, struct shard_id shard,
                                               const struct shard_descriptor *opening) {
    struct node_core *self = ctx;
    if (shard_id_equal(shard, SHARD_CATALOG)) {
        return catalog_machine_port(node_catalog_machine(self->group));
    }
    node_replicas_describe(self->lane.replicas, shard, opening);
    return apply_machine(self->lane.apply);
}

static void on_leader_changed(void *ctx, struct shard_id shard, struct node_id leader,
                              uint64_t term) {
    struct node_core *self = ctx;
    shard_map_note_leader(catalog_shard_map(self->catalog), shard, leader, term);
    if (self->lane.router != NULL) {
        participant_on_leader(self->lane.participant, shard, leader);
        router_on_leader(self->lane.router, shard, leader, term);
    }
    if (node_id_equal(leader, self->config.self.id)) {
        node_members_watch(self->lane.members, shard);
    }
    if (shard_id_equal(shard, SHARD_CATALOG)) {
        node_task_schedule(&self->tasks[NODE_TASK_UPKEEP],
                           TIMER_AT_ONCE);  // for the leader's epoch
    }
    if (node_id_equal(leader, self->config.self.id)) {
        node_controller_on_elected(self->controller);
    }
}

static void on_members_changed(void *ctx, struct shard_id shard) {
    const struct node_core *self = ctx;
    node_members_watch(self->lane.members, shard);
}

static uint64_t state_size(void *ctx, struct shard_id shard) {
    const struct node_core *self = ctx;
    if (shard_id_equal(shard, SHARD_CATALOG)) { return 0; }
    return apply_size(self->lane.apply, shard) + apply_receipts_size(self->lane.apply, shard);
}

static const struct shard_descriptor *wanted(void *ctx, struct shard_id shard,
                                             uint64_t incarnation) {
    const struct node_core *self = ctx;
    if (node_core_is_migrating(self) && !shard_id_equal(shard, SHARD_CATALOG)) { return NULL; }
    return node_replicas_wanted(self->lane.replicas, shard, incarnation);
}

static enum replica_fitness fitness(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return node_heartbeats_fitness(self->heartbeats, node);
}

static void on_split(void *ctx, const struct shard_descriptor *left,
                     const struct shard_descriptor *right) {
    const struct node_core *self = ctx;
    node_splits_on_split(self->lane.splits, left, right);
}

static enum replica_split_outcome split_outcome(void *ctx, const struct shard_split *split,
                                                const struct log_entry *entry) {
    const struct node_core *self = ctx;
    return node_splits_outcome(self->lane.splits, split, entry);
}

static void on_ceded(void *ctx, struct shard_id shard) {
    const struct node_core *self = ctx;
    dispatch_forget(node_streams_dispatch(self->streams), shard);
    node_merges_advance_soon(self->lane.merges);
}

static void on_absorbed(void *ctx, const struct shard_descriptor *left, struct shard_id right) {
    const struct node_core *self = ctx;
    node_merges_on_absorbed(self->lane.merges, left, right);
}

void node_core__create_table(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    struct replica_table_config table = {
        .self = config->self.id,
        .env = config->env,
        .log = raftlog_store(config->log),
        .support = &self->support,
        .hlc = &self->hlc,
        .machine_for = machine_for,
        .leader_changed = on_leader_changed,
        .members_changed = on_members_changed,
        .wanted = wanted,
        .fitness = fitness,
        .split = on_split,
        .split_outcome = split_outcome,
        .ceded = on_ceded,
        .absorbed = on_absorbed,
        .ctx = self,
        .election_ns_min = config->election_ns_min,
        .resend_ns = config->resend_ns,
        .ceiling_window_us = config->ceiling_window_us,
        .frontier_interval_ns = config->frontier_interval_ns,
        .pending_max = config->shard_pending_max,
        .pending_size_max = config->shard_pending_size_max,
        .trim_lag_max = config->trim_lag_max,
        .budgets = config->budgets,
        .snapshot_bytes_per_s = config->snapshot_bytes_per_s,
        .snapshot_chunk_size = config->snapshot_chunk_size,
        .append_size_max = config->append_size_max,
        .digest_interval_ns = config->digest_interval_ns,
        .digest_bytes_per_s = config->digest_bytes_per_s,
        .digest_slice_size = config->digest_slice_size,
        // The blocks that checks pin count against the cache.
        .digest_lag_size = memory_share(MEMORY_BLOCK_CACHE, config->memory_mb) / 4,
        .state_size = state_size,
    };
    self->host.table = self->lane.table = replica_table_create(&table);
}

void node_core__destroy_table(struct node_core *self) {
    struct node_lane *lane = &self->lane;
    replica_table_destroy(lane->table);
    node_status_destroy(lane->status);
    node_stamps_destroy(lane->stamps);
    node_readers_destroy(lane->readers);
    node_seal_destroy(lane->seal);
    node_retention_destroy(lane->retention);
    node_load_destroy(lane->load);
    node_merges_destroy(lane->merges);
    node_splits_destroy(lane->splits);
    node_members_destroy(lane->members);
    node_replicas_destroy(lane->replicas);
    heat_destroy(lane->heat);
}

// --- The participant, router and gateway

static void on_recover(void *ctx, struct shard_id shard, const struct lock_holder *holder) {
    struct node_core *self = ctx;
    if (self->lane.gateway != NULL) { gateway_recover(self->lane.gateway, shard, holder); }
}

static void on_unforgotten(void *ctx, const struct apply_unforgotten *found) {
    struct node_core *self = ctx;
    const struct replica *replica = replica_table_find(self->lane.table, found->shard);
    if (self->lane.gateway != NULL && replica != NULL && replica_is_leader(replica)) {
        gateway_forget(self->lane.gateway, found->shard, found->txn, found->attempt, found->commit);
    }
}

static enum gateway_verdict may_coordinate(void *ctx, char out_text[GATEWAY_TEXT_SIZE]) {
    static_assert(NODE_SKEW_TEXT_SIZE <= (int)GATEWAY_TEXT_SIZE, "a refusal fits");
    const struct node_core *self = ctx;
    if (node_core_may_coordinate(self, out_text)) { return GATEWAY_GO; }
    return node_core_skew(self)->settled ? GATEWAY_TURN_AWAY : GATEWAY_WAIT;
}

static uint64_t steady_distance(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return support_steady_distance_ns(&self->support, node);
}

static uint64_t distance(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return support_distance_ns(&self->support, node);
}

static uint32_t catalog_nodes(void *ctx, struct node_id *out_nodes) {
    const struct node_core *self = ctx;
    return node_catalog_voters(self->group, out_nodes);
}

static enum status may_split(void *ctx, const struct shard_descriptor *shard, struct shard_id right,
                             uint64_t *out_pause_ns, struct err *err) {
    const struct node_core *self = ctx;
    return node_splits_may_split(self->lane.splits, shard, right, out_pause_ns, err);
}

static enum status may_cede(void *ctx, const struct replica *replica, struct participant_cede *out,
                            struct err *err) {
    const struct node_core *self = ctx;
    return node_merges_may_cede(self->lane.merges, replica, out, err);
}

static const char *may_stamp(void *ctx, uint32_t keyspace, struct replica_slot *out) {
    const struct node_core *self = ctx;
    return node_stamps_admit(self->lane.stamps, keyspace, out);
}

static const char *quota_refusal(void *ctx, const struct replica *replica, size_t size) {
    const struct node_core *self = ctx;
    return node_quotas_refusal(self->quotas, replica, size);
}

static struct participant_read_age read_age(void *ctx, struct slice key) {
    const struct node_core *self = ctx;
    return node_readers_read_age(self->lane.readers, key);
}

static enum router_wall wall_of(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return node_skew_wall_of(self->clock, node);
}

static bool is_local_reader(void *ctx, const struct shard_descriptor *shard, struct node_id node) {
    const struct node_core *self = ctx;
    return node_readers_is_local_reader(self->lane.readers, shard, node);
}

static bool is_partitioned(void *ctx, struct shard_id shard) {
    const struct node_core *self = ctx;
    return node_readers_is_partitioned(self->lane.readers, shard);
}

static void create_collections(struct node_core *self) {
    enum { SCHEMA_CACHE_DIVISOR = 32 };
    const uint64_t pool_size = memory_share(MEMORY_COLLECTIONS, self->config.memory_mb);
    self->lane.collections = collection_create(
        &(struct collection_config){.env = self->config.env,
                                    .hlc = &self->hlc,
                                    .gateway = self->lane.gateway,
                                    .commit_size_max = self->config.commit_size_max,
                                    .memory_size_max = pool_size,
                                    .cache_size_max = pool_size / SCHEMA_CACHE_DIVISOR});
}

void node_core__create_gateway(struct node_core *self) {
    struct participant_config participant = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .table = self->lane.table,
        .apply = self->lane.apply,
        .dispatch = node_streams_dispatch(self->streams),
        .map = catalog_shard_map(self->catalog),
        .served_max = self->config.served_max,
        .memory_mb = self->config.memory_mb,
        .attempt_ns = ATTEMPT_NS,
        .round_trip_ns = steady_distance,
        .recover = on_recover,
        .may_split = may_split,
        .may_cede = may_cede,
        .may_stamp = may_stamp,
        .quota_refusal = quota_refusal,
        .read_age = read_age,
        .ctx = self,
        .tells_waits = self->config.tells_waits,
        .read_offload_min = self->config.read_offload_min,
        .heat = self->lane.heat,
        .trace = self->lane.trace,
    };
    self->host.participant = self->lane.participant = participant_create(&participant);
    struct router_config router = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .table = self->lane.table,
        .participant = self->lane.participant,
        .map = catalog_shard_map(self->catalog),
        .calls_max = self->config.calls_max,
        .attempt_ns = ATTEMPT_NS,
        .catalog_nodes = catalog_nodes,
        .ctx = self,
        .distance = distance,
        .wall_of = wall_of,
        .is_local_reader = is_local_reader,
        .trace = self->lane.trace,
    };
    self->host.router = self->lane.router = router_create(&router);
    struct gateway_config gateway = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .router = self->lane.router,
        .participant = self->lane.participant,
        .round_trip_ns = steady_distance,
        .map = catalog_shard_map(self->catalog),
        .txns_max = self->config.txns_max,
        .recoveries_max = self->config.recoveries_max,
        .queue_max = self->config.queue_max,
        .may_coordinate = may_coordinate,
        .homes_of = node_core__homes_of,
        .borrow = node_core__borrow,
        .retention_us = node_core__retention_us,
        .is_partitioned = is_partitioned,
        .read_age = read_age,
        .ctx = self,
        .trace = self->lane.trace,
    };
    self->host.gateway = self->lane.gateway = gateway_create(&gateway);
    create_collections(self);
    apply_on_unforgotten(self->lane.apply, (struct apply_unforgotten_sink){on_unforgotten, self});
}

void node_core__destroy_gateway(struct node_core *self) {
    struct node_lane *lane = &self->lane;
    node_stamps_stop(lane->stamps);
    collection_destroy(lane->collections);
    lane->collections = NULL;
    gateway_destroy(lane->gateway);
    lane->gateway = self->host.gateway = NULL;
    router_destroy(lane->router);
    lane->router = self->host.router = NULL;
    participant_destroy(lane->participant);
}
