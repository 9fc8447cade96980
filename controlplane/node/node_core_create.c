// SPDX-License-Identifier: Apache-2.0
// Creates and destroys the parts of a node, and gives each what it uses.
#include "controlplane/node/catalog/node_epoch.h"
#include "controlplane/node/catalog/node_register.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_controller.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_streams.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_replicas.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum { SCRATCH_SIZE_MAX = 64 << 20 };

// --- The environment of all parts but the clock and the detours

static uint64_t machine_now(void *ctx) {
    const struct node_core *self = ctx;
    return env_now(self->outer);
}

static uint64_t confirmed_wall(void *ctx) {
    const struct node_core *self = ctx;
    return node_clock_wall_us(self->clock);
}

static uint64_t machine_random(void *ctx) {
    const struct node_core *self = ctx;
    return env_random(self->outer);
}

static void send_routed(void *ctx, struct node_id peer, enum peer_message_type type,
                        struct slice body) {
    const struct node_core *self = ctx;
    node_detours_send(self->detours, peer, type, body);
}

static bool is_crowded(void *ctx, struct node_id peer) {
    const struct node_core *self = ctx;
    return node_detours_is_crowded(self->detours, peer);
}

static struct env_queue queue_of(void *ctx, struct node_id peer, bool direct) {
    const struct node_core *self = ctx;
    return node_detours_queue(self->detours, peer, direct);
}

static void init_env(struct node_core *self) {
    self->outer = self->config.env;
    self->env = (struct env){
        .ctx = self,
        .monotonic_ns = machine_now,
        .wall_us = confirmed_wall,
        .random = machine_random,
        .send = send_routed,
        .crowded = is_crowded,
        .queue = queue_of,
    };
    self->config.env = &self->env;
    const struct node_detours_config detours = {self->config.self.id, self->config.boot,
                                                self->outer, self->catalog, &self->support};
    self->detours = node_detours_create(&detours);
}

// --- What does not depend on the shards

static bool is_removed(void *ctx, const struct shard_descriptor *group, uint64_t incarnation) {
    const struct node_core *self = ctx;
    return node_replicas_is_removed(self->lane.replicas, group, incarnation);
}

static bool is_rebuilding(void *ctx) {
    return node_core_is_rebuilding(ctx);
}

static void create_catalog_parts(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    self->group = node_catalog_create(&(struct node_catalog_config){
        .catalog = self->catalog,
        .data = config->data,
        .log = config->log,
        .self = config->self.id,
        .members = config->members,
        .member_count = config->member_count,
        .founded_version = config->founded_version,
        .is_removed = is_removed,
        .ctx = self,
    });
    self->version = node_version_create(&(struct node_version_config){
        .self = config->self.id,
        .cluster_version = config->cluster_version,
        .needed_version = config->needed_version,
        .spoken_version = config->spoken_version,
        .env = config->env,
        .catalog = self->catalog,
        .group = self->group,
        .scratch = &self->scratch,
        .task = &self->tasks[NODE_TASK_VERSION],
        .is_rebuilding = is_rebuilding,
        .ctx = self,
    });
    self->env.cluster_version = node_version_in_use(self->version);
    self->gossip = node_gossip_create(&(struct node_gossip_config){
        .self = config->self.id,
        .members = config->members,
        .member_count = config->member_count,
        .gossip_interval_ns = config->gossip_interval_ns,
        .started_ns = self->host.started_ns,
        .env = config->env,
        .catalog = self->catalog,
        .group = self->group,
        .support = &self->support,
        .scratch = &self->scratch,
        .task = &self->tasks[NODE_TASK_GOSSIP],
    });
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

static bool hears_sound_clock(void *ctx) {
    const struct node_core *self = ctx;
    return node_heartbeats_show_sound_clock(self->heartbeats);
}

static void create_clock(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    hlc_init(&self->hlc, config->clock_lead_us_max);
    init_support(self);
    self->clock = node_clock_create(&(struct node_clock_config){
        .self = &config->self,
        .clock_floor = config->clock_floor,
        .clock_lead_us_max = config->clock_lead_us_max,
        .clock_doubt_us = config->clock_doubt_us,
        .env = self->outer,
        .hlc = &self->hlc,
        .support = &self->support,
        .catalog = self->catalog,
        .group = self->group,
        .gossip = self->gossip,
        .rebuild = node_recovery_order(self),
        .hears_sound_clock = hears_sound_clock,
        .ctx = self,
    });
}

static struct node_core *create_base(const struct node_core_config *config) {
    struct node_core *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->catalog = catalog_create();
    heap_init(&self->task_timers);
    buf_init(&self->scratch, SCRATCH_SIZE_MAX);
    init_env(self);
    node_core__host_init(self);
    create_catalog_parts(self);
    create_clock(self);
    return self;
}

static void destroy_base(struct node_core *self) {
    node_clock_destroy(self->clock);
    node_gossip_destroy(self->gossip);
    node_version_destroy(self->version);
    node_catalog_destroy(self->group);
    node_core__host_deinit(self);
    node_detours_destroy(self->detours);
    buf_deinit(&self->scratch);
    heap_deinit(&self->task_timers);
    catalog_destroy(self->catalog);
    mem_free(self);
}

// --- What needs the stored catalog, or the shards

static void load_stored_copies(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    const struct node_stored_catalog_config stored = {self->catalog, self->group, config->data,
                                                      &self->scratch};
    self->stored_catalog = node_stored_catalog_create(&stored);
    const struct node_grants_config grants = {config->self.id, config->env, self->catalog,
                                              self->gossip, config->data};
    self->grants = node_grants_create(&grants);
}

static void connect_table(struct node_core *self) {
    const struct node_core_config *config = &self->config;
    struct replica_table *table = self->lane.table;
    node_catalog_set_table(self->group, table);
    node_skew_set_table(self->clock, table);
    self->disk = node_disk_create(&(struct node_disk_config){
        .env = config->env,
        .table = table,
        .support = &self->support,
        .data = config->data,
        .log_engine = config->log_engine,
        .watchdog = config->disk,
        .admission = config->admission,
    });
    // A node that shares no shard with another still compares its clock with the founders'.
    for (uint32_t i = 0; i < config->member_count; i++) {
        replica_table_add_peer(table, config->members[i]);
    }
}

static void create_operations_parts(struct node_core *self) {
    const struct node_heartbeats_config heartbeats = {
        .core = self,
        .boot = self->config.boot,
        .catalog = self->catalog,
        .operations = self->operations,
        .gossip = self->gossip,
        .clock = self->clock,
        .disk = self->disk,
        .detours = self->detours,
        .support = &self->support,
        .hlc = &self->hlc,
        .scratch = &self->scratch,
    };
    self->heartbeats = node_heartbeats_create(&self->lane, &heartbeats);
    const struct node_quotas_config quotas = {self->config.env, self->catalog, self->operations,
                                              self->lane.apply};
    self->quotas = node_quotas_create(&quotas);
    const struct node_controller_config controller = {
        .core = self,
        .catalog = self->catalog,
        .operations = self->operations,
        .heartbeats = self->heartbeats,
        .quotas = self->quotas,
        .clock = self->clock,
        .disk = self->disk,
        .task = &self->tasks[NODE_TASK_OPERATIONS],
    };
    self->controller = node_controller_create(&self->lane, &controller);
}

static enum status deliver_locally(void *ctx, enum peer_message_type type, struct slice body) {
    struct node_core *self = ctx;
    return node_core_on_message(self, self->config.self.id, type, NULL, body);
}

static void create_streams(struct node_core *self) {
    const struct node_streams_config streams = {
        .catalog = self->catalog,
        .hlc = &self->hlc,
        .support = &self->support,
        .memory_mb = self->config.memory_mb,
        .changes = self->config.changes,
        .dispatch = self->config.dispatch,
        .deliver = deliver_locally,
        .ctx = self,
    };
    self->streams = node_streams_create(&self->lane, &streams);
}

static void connect_router(struct node_core *self) {
    struct router *router = self->lane.router;
    node_version_set_router(self->version, router);
    self->epoch = node_epoch_create(self->config.env, self->group, router);
    const struct node_register_config registration = {&self->config.self, self->config.env,
                                                      self->catalog, router,
                                                      &self->tasks[NODE_TASK_REGISTER]};
    self->registration = node_register_create(&registration);
    node_streams_start(self->streams);
    node_cleanup_start(self);
    node_core__homes_init(self, node_streams_watches(self->streams), self->config.homes);
}

// A migration needs only these tasks. The others begin when the shards open.
static void start_migration(struct node_core *self) {
    node_task_enable(&self->tasks[NODE_TASK_UPKEEP], &self->task_timers);
    node_task_enable(&self->tasks[NODE_TASK_GOSSIP], &self->task_timers);
    node_task_enable(&self->tasks[NODE_TASK_VERSION], &self->task_timers);
}

static enum status open_catalog_replica(struct node_core *self, uint64_t incarnation) {
    const struct shard_descriptor *descriptor =
        shard_map_by_id(catalog_shard_map(self->catalog), SHARD_CATALOG);
    ASSERT(descriptor != NULL);
    const bool is_first_leader =
        incarnation == 1 && node_id_equal(self->config.members[0], self->config.self.id);
    return replica_table_open_as(self->lane.table, descriptor, incarnation, is_first_leader);
}

enum status node_core_create(const struct node_core_config *config, struct node_core **out_core,
                             struct err *err) {
    ASSERT(config->self.id.v != 0);
    ASSERT(config->member_count >= 1 && config->member_count <= SHARD_REPLICAS_MAX);
    ASSERT(config->founded_version > 0);
    ASSERT(config->cluster_version >= config->founded_version);
    struct node_core *self = create_base(config);
    uint64_t incarnation = 0;
    enum status st = node_catalog_load(self->group, &incarnation, err);
    if (st != STATUS_OK) {
        destroy_base(self);
        return st;
    }
    raftlog_set_jobs(config->log, config->jobs);
    load_stored_copies(self);
    self->operations = operations_create(config->self.id, self->catalog, self->host.started_ns);
    node_core__create_apply(self);
    node_core__create_shard_parts(self);
    node_core__create_table(self);
    connect_table(self);
    create_operations_parts(self);
    create_streams(self);
    node_core__create_gateway(self);
    connect_router(self);
    node_task_bind(&self->tasks[NODE_TASK_UPKEEP], node_core__upkeep, self);
    if (node_core_is_migrating(self)) {
        start_migration(self);
    } else {
        node_core__open_shards(self);
    }
    apply_begin_turn(self->lane.apply, config->turn_steps);
    if (incarnation != 0) { st = open_catalog_replica(self, incarnation); }
    if (st != STATUS_OK) {
        node_core_destroy(self);
        return err_set(err, st, "cannot recover the catalog's log");
    }
    node_core__rebuild_resume(self);
    node_catalog_mark_dirty(self->group);
    *out_core = self;
    return STATUS_OK;
}

// Ending a request or a proposal calls its owner, so the owners go last.
void node_core_destroy(struct node_core *self) {
    node_core__recoveries_end(self);
    node_core__homes_deinit(self);
    node_cleanup_stop(self);
    node_streams_stop(self->streams);
    node_core__home_status_deinit(self);
    node_core__destroy_gateway(self);
    node_version_stop(self->version);
    node_streams_destroy(self->streams);
    node_core__destroy_table(self);
    node_register_destroy(self->registration);
    node_epoch_destroy(self->epoch);
    node_controller_destroy(self->controller);
    node_quotas_destroy(self->quotas);
    node_heartbeats_destroy(self->heartbeats);
    node_disk_destroy(self->disk);
    operations_destroy(self->operations);
    node_grants_destroy(self->grants);
    node_stored_catalog_destroy(self->stored_catalog);
    raftlog_set_jobs(self->config.log, NULL);
    apply_destroy(self->lane.apply);
    trace_destroy(self->lane.trace);
    heap_deinit(&self->lane.timers);
    destroy_base(self);
}
