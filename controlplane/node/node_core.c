// SPDX-License-Identifier: Apache-2.0
// node_core.c - composes the sans-IO parts of a node and routes events to them.
//
// The order of a turn matters: first whatever the catalogue brought (new replicas open), then the
// groups and the gateway until nothing is
// left to do at this instant, then one group commit for all shards.

#include "controlplane/node/node_core.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_detour.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/node/shards/node_readers.h"
#include "controlplane/node/shards/node_split.h"
#include "controlplane/node/shards/node_stamps.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/replica/replica_room.h"
#include "txn/apply/apply_remnant.h"
#include "txn/apply/apply_sweep.h"

#include <assert.h>
#include <string.h>

enum {
    NODE_SCRATCH_SIZE_MAX = 64 << 20,
    NODE_COLLECT_MAX = 200,  // kept outcomes looked at in one round of gossip
    CATALOG_NEWS_NS = 10000000,
    ATTEMPT_NS = 500000000,
};

void node_core_config_defaults(struct node_core_config *config) {
    *config = (struct node_core_config){
        .boot = 1,
        .turn_steps = 8192,
        .founded_version = CLUSTER_VERSION_MIN,
        .cluster_version = CLUSTER_VERSION_MIN,
        .spoken_version = CLUSTER_VERSION_MAX,
        .support_duration_ns = 700000000,
        .support_interval_ns = 100000000,
        .election_ns_min = 150000000,
        .resend_ns = 100000000,
        .clock_lead_us_max = 1000000,
        .clock_doubt_us = 600000000,
        .ceiling_window_us = 400000,
        .frontier_interval_ns = 20000000,
        .gossip_interval_ns = 100000000,
        .calls_max = 16384,
        .served_max = 16384,
        .txns_max = 8192,
        .recoveries_max = 4096,
        .queue_max = 2048,
        .trace_events = 1 << 12,
        .tells_waits = true,
        .operates = true,
        .samples_heat = true,
        .shard_pending_max = 4096,
        .shard_pending_size_max = 64 << 20,
        .digest_interval_ns = 10000000000,
        .digest_bytes_per_s = REPLICA_DIGEST_BYTES_PER_S,
        .dispatch = DISPATCH_LIMITS,
        .changes = CHANGES_LIMITS,
        .recovery_hold_us = UINT64_C(3600) * 1000 * 1000,
        .renewal_retention_us_min = UINT64_C(60) * 1000 * 1000,
    };
    node_memory_configure(config, 0);
}

static const struct state_machine *machine_for(void *ctx, struct shard_id shard,
                                               const struct shard_descriptor *opening) {
    struct node_core *self = ctx;
    if (shard_id_equal(shard, SHARD_CATALOG)) { return node_core__group_machine(self); }
    node_core__describe_shard(self, shard, opening);
    return apply_machine(self->apply);
}

static void on_leader_changed(void *ctx, struct shard_id shard, struct node_id leader,
                              uint64_t term) {
    struct node_core *self = ctx;
    shard_map_note_leader(catalog_shard_map(self->catalog), shard, leader, term);
    if (self->router != NULL) {
        participant_on_leader(self->participant, shard, leader);
        router_on_leader(self->router, shard, leader, term);
    }
    if (node_id_equal(leader, self->config.self.id)) { node_core__watch(self, shard); }
    if (shard_id_equal(shard, SHARD_CATALOG)) {
        node_core__schedule(self, NODE_TASK_UPKEEP, TIMER_AT_ONCE);  // for the leader's epoch
    }
    if (self->shy && node_id_equal(leader, self->config.self.id)) {
        node_core__operations_hurry(self);
    }
}

static void on_members_changed(void *ctx, struct shard_id shard) {
    node_core__watch(ctx, shard);
}

static uint32_t catalog_nodes(void *ctx, struct node_id *out_nodes) {
    return node_core__group(ctx, out_nodes);
}

static uint64_t state_size(void *ctx, struct shard_id shard) {
    const struct node_core *self = ctx;
    if (shard_id_equal(shard, SHARD_CATALOG)) { return 0; }
    return apply_size(self->apply, shard) + apply_receipts_size(self->apply, shard);
}

static void create_table(struct node_core *self) {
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
        .wanted = node_core__wanted,
        .fitness = node_core__fitness,
        .split = node_core__on_split,
        .split_outcome = node_core__split_outcome,
        .ceded = node_core__on_ceded,
        .absorbed = node_core__on_absorbed,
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
    self->host.table = self->table = replica_table_create(&table);
}

static void on_recover(void *ctx, struct shard_id shard, const struct lock_holder *holder) {
    struct node_core *self = ctx;
    if (self->gateway != NULL) { gateway_recover(self->gateway, shard, holder); }
}

static void on_unforgotten(void *ctx, const struct apply_unforgotten *found) {
    struct node_core *self = ctx;
    const struct replica *replica = replica_table_find(self->table, found->shard);
    if (self->gateway != NULL && replica != NULL && replica_is_leader(replica)) {
        gateway_forget(self->gateway, found->shard, found->txn, found->attempt, found->commit);
    }
}

static enum gateway_verdict may_coordinate(void *ctx, char out_text[GATEWAY_TEXT_SIZE]) {
    static_assert(NODE_SKEW_TEXT_SIZE <= (int)GATEWAY_TEXT_SIZE, "a refusal fits");
    const struct node_core *self = ctx;
    if (node_core_may_coordinate(self, out_text)) { return GATEWAY_GO; }
    return self->skew.settled ? GATEWAY_TURN_AWAY : GATEWAY_WAIT;
}

static uint64_t steady_distance(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return support_steady_distance_ns(&self->support, node);
}

static uint64_t distance(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return support_distance_ns(&self->support, node);
}

static void create_gateway(struct node_core *self) {
    struct participant_config participant = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .table = self->table,
        .apply = self->apply,
        .dispatch = self->dispatch,
        .map = catalog_shard_map(self->catalog),
        .served_max = self->config.served_max,
        .memory_mb = self->config.memory_mb,
        .attempt_ns = ATTEMPT_NS,
        .round_trip_ns = steady_distance,
        .recover = on_recover,
        .may_split = node_core__may_split,
        .may_cede = node_core__may_cede,
        .may_stamp = node_core__may_stamp,
        .quota_refusal = node_core__quota_refusal,
        .read_age = node_core__read_age,
        .ctx = self,
        .tells_waits = self->config.tells_waits,
        .read_offload_min = self->config.read_offload_min,
        .heat = self->heat,
        .trace = self->trace,
    };
    self->host.participant = self->participant = participant_create(&participant);
    struct router_config router = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .table = self->table,
        .participant = self->participant,
        .map = catalog_shard_map(self->catalog),
        .calls_max = self->config.calls_max,
        .attempt_ns = ATTEMPT_NS,
        .catalog_nodes = catalog_nodes,
        .ctx = self,
        .distance = distance,
        .wall_of = node_core__wall_of,
        .is_local_reader = node_core__is_local_reader,
        .trace = self->trace,
    };
    self->host.router = self->router = router_create(&router);
    struct gateway_config gateway = {
        .self = self->config.self.id,
        .env = self->config.env,
        .hlc = &self->hlc,
        .router = self->router,
        .participant = self->participant,
        .round_trip_ns = steady_distance,
        .map = catalog_shard_map(self->catalog),
        .txns_max = self->config.txns_max,
        .recoveries_max = self->config.recoveries_max,
        .queue_max = self->config.queue_max,
        .may_coordinate = may_coordinate,
        .homes_of = node_core__homes_of,
        .borrow = node_core__borrow,
        .retention_us = node_core__retention_us,
        .is_partitioned = node_core__is_partitioned,
        .read_age = node_core__read_age,
        .ctx = self,
        .trace = self->trace,
    };
    self->host.gateway = self->gateway = gateway_create(&gateway);
    apply_on_unforgotten(self->apply, (struct apply_unforgotten_sink){on_unforgotten, self});
}

static void init_support(struct node_core *self) {
    struct support_config support = {
        .self = self->config.self.id,
        .boot = self->config.boot,
        .duration_ns = self->config.support_duration_ns,
        .interval_ns = self->config.support_interval_ns,
        .now_ns = env_now(self->config.env),
    };
    support_init(&self->support, &support);
    support_record_found(&self->support, self->config.support_record_ns);
    for (uint32_t i = 0; i < self->config.member_count; i++) {
        if (!node_id_equal(self->config.members[i], self->config.self.id)) {
            (void)support_add_peer(&self->support, self->config.members[i]);
        }
    }
}

static void upkeep(void *ctx) {
    struct node_core *self = ctx;
    node_core__schedule(self, NODE_TASK_UPKEEP,
                        env_now(self->config.env) + self->config.gossip_interval_ns);
    node_core__skew_turn(self, true);
    if (node_core_is_migrating(self)) {
        raftlog_tick(self->config.log);
        node_core__detours_check(self);
        return;
    }
    node_corruption_poll(self);
    (void)apply_collect(self->apply, NODE_COLLECT_MAX);
    raftlog_tick(self->config.log);
    node_core__flatten(self);
    node_core__splits_begin(self);
    node_core__read_age_check(self);
    node_core__detours_check(self);
    node_core__orphans_check(self);
    node_last_copy_drop_remnants(self);
    node_tombstones_drop_batch(self);
    node_core__infer_commits(self);
    node_core__epoch_check(self);
}

static void start_tasks(struct node_core *self) {
    static void (*const run[NODE_TASK_COUNT])(void *) = {
        [NODE_TASK_UPKEEP] = upkeep,
        [NODE_TASK_RETAIN] = node_core__retain_on_time,
        [NODE_TASK_SEAL] = node_core__seal_on_time,
        [NODE_TASK_GOSSIP] = node_core__gossip_on_time,
        [NODE_TASK_REGISTER] = node_core__register_on_time,
        [NODE_TASK_MEMBERS] = node_core__members_on_time,
        [NODE_TASK_VERSION] = node_core__version_on_time,
        [NODE_TASK_OPERATIONS] = node_core__operations_on_time,
        [NODE_TASK_READ_AGE] = node_core__read_age_on_time,
    };
    heap_init(&self->task_timers);
    for (enum node_task task = 0; task < NODE_TASK_COUNT; task++) {
        self->tasks[task] = (struct timer){.fire = run[task], .ctx = self};
        node_core__resume(self, task);
    }
}

void node_core__open_shards(struct node_core *self) {
    apply_recover(self->apply);
    self->host.opened_ns = env_now(self->config.env);
    self->current = false;  // clients wait for the first epoch, as after a start
    for (enum node_task task = 0; task < NODE_TASK_COUNT; task++) {
        node_core__resume(self, task);
    }
    node_core__place_again(self);
}

enum status node_core_create(const struct node_core_config *config, struct node_core **out_core,
                             struct err *err) {
    ASSERT(config->self.id.v != 0);
    ASSERT(config->member_count >= 1 && config->member_count <= SHARD_REPLICAS_MAX);
    ASSERT(config->founded_version > 0);
    ASSERT(config->cluster_version >= config->founded_version);
    struct node_core *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->started_ns = env_now(config->env);
    node_core__host_init(self);
    start_tasks(self);
    node_core__detours_create(self);
    node_core__version_init(self);
    buf_init(&self->scratch, NODE_SCRATCH_SIZE_MAX);
    buf_init(&self->register_payload, 1 << 16);
    buf_init(&self->report_payload, 1 << 16);
    buf_init(&self->upgrade_payload, 1 << 12);
    buf_init(&self->epoch_payload, 1 << 6);
    hlc_init(&self->hlc, config->clock_lead_us_max);
    node_core__clock_init(self);
    init_support(self);
    node_core__skew_init(self);
    node_core__trace_init(self);
    self->host.apply = self->apply = apply_create(config->data);
    apply_set_trace(self->apply, self->trace);
    apply_set_jobs(self->apply, config->jobs);
    raftlog_set_jobs(config->log, config->jobs);
    apply_keep_remnants(self->apply);
    if (!node_core_is_migrating(self)) { apply_recover(self->apply); }
    apply_begin_turn(self->apply, config->turn_steps);
    uint64_t incarnation = 0;
    enum status st = node_core__group_load(self, &incarnation, err);
    if (st != STATUS_OK) { goto fail; }
    if (config->samples_heat) {
        self->heat = heat_create(self->started_ns, catalog_shard_map(self->catalog));
    }
    node_stored_catalog_load(self);
    node_grants_load(self);
    node_core__operations_init(self);
    create_table(self);
    node_core__disk_init(self);
    // Whoever shares no shard with anybody compares its clock with the members' at least.
    for (uint32_t i = 0; i < config->member_count; i++) {
        replica_table_add_peer(self->table, config->members[i]);
    }
    node_core__sources_create(self);
    create_gateway(self);
    node_core__streams_init(self);
    node_core__absorb_create(self);
    node_core__splits_create(self);
    if (self->catalog_machine != NULL) {
        const struct shard_descriptor *descriptor =
            shard_map_by_id(catalog_shard_map(self->catalog), SHARD_CATALOG);
        ASSERT(descriptor != NULL);
        st = replica_table_open_as(self->table, descriptor, incarnation,
                                   incarnation == 1 &&
                                       node_id_equal(config->members[0], config->self.id));
        if (st != STATUS_OK) {
            (void)err_set(err, st, "cannot recover the catalog's log");
            goto fail;
        }
    }
    node_core__rebuild_resume(self);
    self->catalog_dirty = true;
    *out_core = self;
    return STATUS_OK;
fail:
    node_core_destroy(self);
    return st;
}

void node_core_destroy(struct node_core *self) {
    node_core__recoveries_end(self);
    timer_stop(&self->timers, &self->status_timer);
    node_core__streams_deinit(self);
    node_core__home_status_deinit(self);
    node_core__stamps_deinit(self);
    if (self->gateway != NULL) { gateway_destroy(self->gateway); }
    self->gateway = self->host.gateway = NULL;
    router_destroy(self->router);
    self->router = self->host.router = NULL;
    node_core__forget_first_holds(self, true);
    participant_destroy(self->participant);
    node_core__version_end(self);
    node_core__absorb_destroy(self);
    node_core__splits_destroy(self);
    node_core__operations_deinit(self);
    node_core__sources_destroy(self);
    if (self->table != NULL) { replica_table_destroy(self->table); }
    if (self->catalog_machine != NULL) { catalog_machine_destroy(self->catalog_machine); }
    if (self->catalog != NULL) { catalog_destroy(self->catalog); }
    raftlog_set_jobs(self->config.log, NULL);
    apply_destroy(self->apply);
    trace_destroy(self->trace);
    heat_destroy(self->heat);
    buf_deinit(&self->scratch);
    buf_deinit(&self->register_payload);
    buf_deinit(&self->report_payload);
    buf_deinit(&self->upgrade_payload);
    buf_deinit(&self->epoch_payload);
    heap_deinit(&self->task_timers);
    node_core__detours_destroy(self);
    mem_free(self->watches);
    mem_free(self->refused);
    node_core__host_deinit(self);
    mem_free(self);
}

// Whatever the configuration says of a node may have changed since it registered.
static bool is_described_by(const struct catalog_node *self, const struct catalog_node *there) {
    return there->incarnation == self->incarnation &&
           strcmp(there->peer_address, self->peer_address) == 0 &&
           strcmp(there->rpc_address, self->rpc_address) == 0 &&
           strcmp(there->region, self->region) == 0 && strcmp(there->zone, self->zone) == 0 &&
           there->latitude_microdegrees == self->latitude_microdegrees &&
           there->longitude_microdegrees == self->longitude_microdegrees;
}

static void take_catalog(struct node_core *self) {
    if (!self->catalog_dirty) { return; }
    self->catalog_dirty = false;
    node_core__version_learn(self);
    node_core__take_removals(self);
    const bool is_migrating = node_core_is_migrating(self);
    if (!is_migrating) {
        node_erase_check(self);
        node_core__place_replicas(self);
        node_core__advance_merges(self);
    }
    node_core__group_peers(self);
    node_core__skew_peers(self);
    node_core__operations_hurry(self);
    // Others wait to hear that this node has the news; a burst of changes is told once.
    const uint64_t soon = env_now(self->config.env) + CATALOG_NEWS_NS;
    node_core__schedule(self, NODE_TASK_UPKEEP, soon);
    node_core__schedule(self, NODE_TASK_GOSSIP, soon);
    const struct catalog_node *me = catalog_node(self->catalog, self->config.self.id);
    self->registered = !is_migrating && me != NULL && is_described_by(&self->config.self, me) &&
                       catalog_node_same_services(me, &self->config.self) &&
                       (catalog_cluster_version(self->catalog) < CLUSTER_VERSION_HOST_DOMAINS ||
                        strcmp(me->host, self->config.self.host) == 0) &&
                       !catalog_node_takes_name(me, self->config.self.certificate);
    if (!self->registered && !self->registering) { node_core__resume(self, NODE_TASK_REGISTER); }
    node_core__stamps_refresh(self);
    node_core__set_rates(self);
    if (self->config.catalog_changed != NULL) { self->config.catalog_changed(self->config.ctx); }
}

static bool ignores(const struct node_core *self, struct node_id peer) {
    return node_core__rebuild_ignores(self, peer) || catalog_node_is_gone(self->catalog, peer);
}

// Raft messages and requests may be for the catalog. Those for a closed shard find no replica.
static bool is_only_for_shards(enum peer_message_type type) {
    return type == PEER_TAKE || type == PEER_EFFECTS || type == PEER_WATCH ||
           type == PEER_CHANGES || type == PEER_HOMES || type == PEER_HOME_STATUS ||
           type == PEER_ORPHAN;
}

static enum status deliver(struct node_core *self, struct node_id from, enum peer_message_type type,
                           struct bytes *owner, struct slice body) {
    if (node_core_is_migrating(self) && is_only_for_shards(type)) { return STATUS_OK; }
    switch (type) {
    case PEER_SUPPORT_REQUEST:
    case PEER_SUPPORT_REPLY:
    case PEER_LEADS:
    case PEER_RAFT:
    case PEER_FRONTIER:
    case PEER_SNAPSHOT:
    case PEER_SNAPSHOT_REPLY:
    case PEER_DIGEST:
    case PEER_DEBT:
        return replica_table_on_message(self->table, from, type, owner, body);
    case PEER_REQUEST:
        return participant_on_request(self->participant, from, body);
    case PEER_RESPONSE:
        return router_on_response(self->router, from, body);
    case PEER_CATALOG:
        return node_core__on_catalog(self, from, body);
    case PEER_STATUS:
        return node_core__on_status(self, from, body);
    case PEER_VERSION:
        return node_core__on_version(self, from, body);
    case PEER_BEAT:
        return node_core__on_beat(self, from, body);
    case PEER_RECOVER:
        return node_core__on_recover(self, from, body);
    case PEER_HOME_STATUS:
        return node_core__on_home_status(self, from, body);
    case PEER_TAKE:
        return dispatch_on_take(self->dispatch, from, body);
    case PEER_EFFECTS:
        return subscriptions_on_page(&self->subscriptions, from, body);
    case PEER_WATCH:
        return changes_on_watch(self->changes, from, body);
    case PEER_HOMES:
        return homes_on_message(node_core_homes(self), from, body);
    case PEER_CHANGES:
        return watches_on_page(&self->range_watches, from, body);
    case PEER_LINKS:
        return node_core__on_links(self, from, body);
    case PEER_ORPHAN:
        return node_core__on_orphan(self, body);
    case PEER_DETOUR:
    case PEER_DETOUR_URGENT:
    case PEER_JOIN:
    case PEER_ADDRESSES:
    case PEER_MESSAGE_TYPE_COUNT:
        break;
    }
    return STATUS_CORRUPT;
}

enum status node_core_on_message(struct node_core *self, struct node_id from,
                                 enum peer_message_type type, struct bytes *owner,
                                 struct slice body) {
    if (ignores(self, from)) { return STATUS_OK; }
    node_core__link_heard(self, from);
    if (type != PEER_DETOUR && type != PEER_DETOUR_URGENT) {
        return deliver(self, from, type, owner, body);
    }
    struct node_forwarded inner = {0};
    const enum status st = node_core__on_detour(self, from, body, &inner);
    if (inner.origin.v == 0 || ignores(self, inner.origin)) { return st; }
    return deliver(self, inner.origin, inner.type, owner, inner.body);
}

void node_core_on_durable(struct node_core *self, const struct log_completion *items,
                          uint32_t count) {
    replica_table_on_durable(self->table, items, count);
}

static uint64_t requests_deadline_ns(const struct node_core *self) {
    return min_u64(participant_deadline_ns(self->participant), router_deadline_ns(self->router));
}

uint64_t node_core_deadline_ns(const struct node_core *self) {
    uint64_t at = min_u64(replica_table_deadline_ns(self->table), requests_deadline_ns(self));
    at = min_u64(at, gateway_deadline_ns(self->gateway));
    at = min_u64(at, timers_deadline_ns(&self->timers));
    at = min_u64(at, timers_deadline_ns(&self->task_timers));
    return min_u64(at, node_watchdog_deadline_ns(&self->watchdog));
}

void node_core_on_time(struct node_core *self) {
    uint64_t now = env_now(self->config.env);
    replica_table_on_time(self->table);
    participant_on_time(self->participant);
    router_on_time(self->router);
    gateway_on_time(self->gateway);
    node_core__skew_turn(self, false);
    node_core__note_wake(self, now);
    (void)timers_fire(&self->task_timers, now);
}

// What waits for entries to be applied, or for locks that went with them, has just been served
// them. Once a turn: what waits on is due again within the time of a turn.
static bool wake_requests(struct node_core *self) {
    if (requests_deadline_ns(self) > env_now(self->config.env)) { return false; }
    participant_on_time(self->participant);
    router_on_time(self->router);
    return true;
}

void node_core_turn(struct node_core *self) {
    apply_begin_turn(self->apply, self->config.turn_steps);
    node_core__disk_turn(self);
    node_core__skew_turn(self, false);
    bool again = true;
    for (uint32_t pass = 0; again; pass++) {
        participant_turn(self->participant);
        take_catalog(self);
        if (!node_core_is_migrating(self)) {
            node_core__seal_turn(self);
            node_cleanup_turn(self);
            node_core__homes_turn(self);
        }
        replica_table_turn(self->table);
        node_core__skew_complete(self);
        const bool woke = pass == 0 && wake_requests(self);
        const bool fired =
            self->timers.count > 0 &&
            timers_fire(&self->timers, pass == 0 ? env_now(self->config.env) : TIMER_AT_ONCE);
        // What the answers of this turn decide goes into this turn's group commit.
        again = gateway_turn(self->gateway) || woke || fired || self->catalog_dirty ||
                participant_wants_turn(self->participant);
    }
    raftlog_turn(self->config.log);
}

uint64_t node_core_support_wanted(struct node_core *self) {
    return support_record_wanted(&self->support, env_now(self->config.env));
}

bool node_core_flush_begin(struct node_core *self) {
    self->flush_covers_shards = !node_core_is_migrating(self);
    if (self->flush_covers_shards) { apply_flush_begin(self->apply); }
    const bool saved = node_stored_catalog_save(self);
    const bool grants = node_grants_flush_begin(self);
    const bool wanted =
        (self->flush_covers_shards && node_tombstones_flush_begin(self)) || self->wants_flush;
    self->wants_flush = false;
    const bool begins = replica_table_flush_begin(self->table) || saved || grants || wanted;
    if (!begins) { apply_flush_done(self->apply, false); }
    return begins;
}

void node_core_flush_done(struct node_core *self, bool flushed) {
    // It installs the compaction filters, which drop the garbage of the shards.
    apply_flush_done(self->apply, flushed && self->flush_covers_shards);
    node_grants_flush_done(self, flushed);
    if (flushed) {
        replica_table_checkpoint(self->table);
        replica_table_repair(self->table);
    }
    replica_table_flush_done(self->table, flushed);
    node_tombstones_flush_done(self, flushed);
    // The log indexes every entry in memory, and that index has a budget.
    enum { ENTRIES_KEPT = 65536 };
    struct engine *log = self->config.log_engine;
    if (flushed && log != NULL && engine_memtable_percent(log) >= 100) {
        replica_table_shrink_logs(self->table, ENTRIES_KEPT);
    }
    if (self->removal_waits) { node_core__place_again(self); }
    self->removal_waits = false;
}

bool node_core_flush_wanted(const struct node_core *self) {
    return replica_table_flush_wanted(self->table) || self->wants_flush ||
           node_grants_flush_wanted(self);
}

struct router *node_core_router(struct node_core *self) {
    return self->router;
}
struct participant *node_core_participant(struct node_core *self) {
    return self->participant;
}
struct gateway *node_core_gateway(struct node_core *self) {
    return self->gateway;
}
struct catalog *node_core_catalog(struct node_core *self) {
    return self->catalog;
}
struct replica_table *node_core_table(struct node_core *self) {
    return self->table;
}
struct trace *node_core_trace(struct node_core *self) {
    return self->trace;
}

struct heat *node_core_heat(struct node_core *self) {
    return self->heat;
}
struct apply *node_core_apply(struct node_core *self) {
    return self->apply;
}
struct support *node_core_support(struct node_core *self) {
    return &self->support;
}
struct hlc_clock *node_core_hlc(struct node_core *self) {
    return &self->hlc;
}
bool node_core_is_registered(const struct node_core *self) {
    return self->registered;
}
