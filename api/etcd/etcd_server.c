// SPDX-License-Identifier: Apache-2.0
// Opens the ports, and follows the served keyspace through the catalog.
#include "api/etcd/etcd_server.h"

#include "api/access/access.h"
#include "api/etcd/core/etcd_layout.h"
#include "api/etcd/etcd_codec.h"
#include "api/etcd/etcd_server_internal.h"
#include "api/etcd/json_internal.h"
#include "api/node/node.h"
#include "api/rpc/admission.h"
#include "api/rpc/setup.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/shard/shard_keyspace.h"

#include <stdio.h>
#include <string.h>

#define MS_NS UINT64_C(1000000)

// --- On the loop ---

static bool is_in_use(void *core, uint32_t id) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(node_core_catalog(core), id);
    return keyspace != NULL && !catalog_keyspace_is_deleted(keyspace) &&
           !shard_is_staging(keyspace->name);
}

static uint32_t manual_keyspace_after(void *core, uint32_t id) {
    const struct catalog *catalog = node_core_catalog(core);
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *it = catalog_keyspace_at(catalog, i);
        if (it->id > id && it->options.manual_compaction && is_in_use(core, it->id)) {
            return it->id;
        }
    }
    return 0;
}

static uint64_t report_history(void *core, uint32_t id, struct hlc_ts compacted, bool has_leases,
                               bool dominates) {
    node_history_report(core, (struct node_history){id, compacted, has_leases, dominates});
    return node_history_uncompacted_size(core, id);
}

static void start_services(struct etcd_server *self) {
    struct node *node = self->config.node;
    struct node_core *core = node_core_get(node);
    const struct etcd_config config = {
        .self = node_self(node)->id,
        .env = node_env(node),
        .hlc = node_core_hlc(core),
        .timers = node_core_timers(core),
        .gateway = node_core_gateway(core),
        .watches = node_core_watches(core),
        .table = node_core_table(core),
        .apply = node_core_apply(core),
        .map = catalog_shard_map(node_core_catalog(core)),
        .memory_size = rpc_pool_stats(self->config.rpc, RPC_POOL_TRANSACTIONS).capacity,
        .progress_ns = self->config.settings.progress_ms * MS_NS,
        .txn_ops_max = self->config.settings.txn_ops_max,
        .is_in_use = is_in_use,
        .manual_keyspace_after = manual_keyspace_after,
        .report_history = report_history,
        .ctx = core,
    };
    self->etcd = etcd_create(&config);
    if (self->listener == NULL) { return; }
    const struct join_cluster *cluster = node_cluster(node);
    self->cluster_id = hash64(slice_make(cluster->cluster.v, sizeof(cluster->cluster.v)),
                              hash64(slice_from_string(self->config.settings.keyspace), 0));
}

// Returns NULL after recording why.
static const struct catalog_keyspace *find_keyspace(struct etcd_server *self) {
    const struct catalog *catalog = node_core_catalog(node_core_get(self->config.node));
    const char *name = self->config.settings.keyspace;
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_name(catalog, slice_from_string(name));
    if (keyspace != NULL && shard_has_records(keyspace->id)) { return keyspace; }
    char import_name[CATALOG_NAME_SIZE_MAX];
    (void)snprintf(import_name, sizeof(import_name), ETCD_IMPORT_NAME_FORMAT, name);
    if (keyspace != NULL) {
        (void)err_set(
            &self->unavailable, STATUS_UNAVAILABLE,
            "lightcone: keyspace '%s' was created without --etcd; run `lightcone keyspace "
            "create NAME --etcd`, and set etcd.keyspace to that name",
            name);
    } else if (catalog_keyspace_by_name(catalog, slice_from_string(import_name)) != NULL) {
        (void)err_set(&self->unavailable, STATUS_UNAVAILABLE,
                      "lightcone: keyspace '%s' is being imported; finish `lightcone etcd import`, "
                      "or run it again if it has failed",
                      name);
    } else {
        (void)err_set(&self->unavailable, STATUS_UNAVAILABLE,
                      "lightcone: keyspace '%s' (etcd.keyspace) does not exist; run `lightcone "
                      "keyspace create %s --etcd`",
                      name, name);
    }
    return NULL;
}

// Older revisions may belong to another keyspace, or to commits that an unsafe recovery has lost.
static struct hlc_ts history_start(const struct shard_map *map,
                                   const struct catalog_keyspace *keyspace) {
    return hlc_larger(keyspace->named_at, shard_map_recovered_at(map, keyspace->id));
}

// A watch that resumes before history_start ends as compacted, so its client lists again.
static void end_streams(const struct etcd_server *self) {
    const struct rpc_error gone = {
        STATUS_UNAVAILABLE,
        .message =
            SLICE_LITERAL("lightcone: the keyspace was deleted, renamed, replaced or recovered")};
    for (struct etcd_job *job = self->jobs; job != NULL; job = job->next) {
        if (job->method->kind >= ETCD_WAIT) { etcd__job_abort(job, gone); }
    }
}

void etcd_server_on_catalog(struct etcd_server *self) {
    if (self->etcd == NULL) { start_services(self); }
    if (self->listener == NULL) { return; }
    const struct catalog_keyspace *keyspace = find_keyspace(self);
    const uint32_t id = keyspace != NULL ? keyspace->id : 0;
    const struct hlc_ts start =
        keyspace != NULL ? history_start(self->etcd->config.map, keyspace) : HLC_ZERO;
    if (id != self->etcd->keyspace || start.v != self->etcd->named_at.v) { end_streams(self); }
    etcd_set_keyspace(self->etcd, id);
    self->has_provenance = keyspace != NULL && keyspace->options.provenance;
    self->etcd->named_at = start;
    self->etcd->is_original = keyspace != NULL && keyspace->previously_named_at.v == 0 &&
                              hlc_equal(start, keyspace->named_at);
}

// The services count their memory on the loop, but it comes out of the pool of transactions. They
// keep the eighth by which a full pool may overflow.
void etcd_server_turn(struct etcd_server *self) {
    if (self->etcd == NULL ||
        (self->etcd->keyspace == 0 && self->etcd->memory.used == self->memory_charged)) {
        return;
    }
    struct fair_pool *memory = &self->etcd->memory;
    const uint64_t capacity = self->etcd->config.memory_size;
    const uint64_t others = rpc_pool_lend(self->config.rpc, RPC_POOL_TRANSACTIONS, memory->used);
    self->memory_charged = memory->used;
    memory->capacity = capacity - min_u64(others, capacity - capacity / 8);
}

static void abort_jobs(void *ctx) {
    const struct etcd_server *self = ctx;
    for (struct etcd_job *job = self->jobs; job != NULL; job = job->next) {
        etcd__job_abort(job, etcd__rpc_error(&etcd_error_stopped));
    }
}

static void begin_drain(struct loop_task *task) {
    struct etcd_server *self = (struct etcd_server *)task;
    if (self->etcd == NULL) { return; }
    timer_by(self->etcd->config.timers, &self->drain_timer,
             etcd_now(self->etcd) + self->drain_ms * MS_NS);
}

// --- Ports ---

// The only other methods on the port are gRPC's health checks.
static const void *rule_of(const char *path) {
    const struct etcd_method *method = etcd__method(path);
    return method != NULL ? &method->rule : proto_method_find(path);
}

// The catalog gets KEYSPACE@HOST:PORT.
static enum status advertise(const struct etcd_server *self, enum etcd_port port, struct err *err) {
    const struct etcd_settings *settings = &self->config.settings;
    const char *listen = settings->listen[port];
    char service[CATALOG_ADDRESS_SIZE_MAX];
    if (listen == NULL) { return STATUS_OK; }
    const int size =
        settings->advertise[port] != NULL
            ? snprintf(service, sizeof(service), "%s@%s", settings->keyspace,
                       settings->advertise[port])
            : snprintf(service, sizeof(service), "%s@%.*s:%u", settings->keyspace,
                       (int)(strrchr(listen, ':') - listen), listen, etcd_server_port(self, port));
    if (size >= (int)sizeof(service)) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "the advertised address and etcd.keyspace can have at most %zu bytes together",
            sizeof(service) - 2);
    }
    node_set_service_address(self->config.node, port, service);
    return STATUS_OK;
}

static enum status listen_grpc(struct etcd_server *self, struct err *err) {
    const struct rpc_listener_config config = {
        .address = self->config.settings.listen[ETCD_PORT_GRPC],
        .tls = self->tls,
        .uses_common_names = self->config.settings.tls != NULL,
        .has_lasting_streams = true,
        .gate = access_second_gate(self->config.access, rule_of, ETCD_TOKEN_HEADER),
        .message_size_max = ETCD_MESSAGE_SIZE_MAX,
        .meter_prefix = "etcd.",
        .translate = etcd__translate,
        .explain = etcd__advice,
    };
    const enum status st = rpc_listener_create(self->config.rpc, &config, &self->listener, err);
    if (st != STATUS_OK) { return st; }
    self->routes = mem_alloc_array(ETCD__METHOD_COUNT, sizeof(*self->routes));
    for (uint32_t i = 0; i < ETCD__METHOD_COUNT; i++) {
        self->routes[i] = (struct etcd_route){self, &ETCD__METHODS[i]};
        const struct rpc_method method = etcd__rpc_method(&self->routes[i]);
        rpc_register(self->config.rpc, &method);
    }
    return advertise(self, ETCD_PORT_GRPC, err);
}

static enum status listen_json(struct etcd_server *self, struct err *err) {
    const struct json_server_config config = {
        .address = self->config.settings.listen[ETCD_PORT_JSON],
        .tls = self->tls,
        .listener = self->listener,
        .version = self->config.settings.version,
        .calls_max = (uint32_t)rpc_pool_stats(self->config.rpc, RPC_POOL_CALLS).capacity,
    };
    if (config.address == NULL) { return STATUS_OK; }
    const enum status st = json_server_create(&config, &self->json, err);
    return st == STATUS_OK ? advertise(self, ETCD_PORT_JSON, err) : st;
}

struct etcd_server *etcd_server_create(const struct etcd_server_config *config) {
    struct etcd_server *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->tls = config->settings.tls != NULL ? config->settings.tls : config->node_tls;
    (void)metric_of(METRIC_json_connections, NULL, NULL);
    (void)metric_of(METRIC_json_responses_total, "200", NULL);
    self->drain_task.run = begin_drain;
    self->drain_timer = (struct timer){.fire = abort_jobs, .ctx = self};
    (void)err_set(&self->unavailable, STATUS_UNAVAILABLE,
                  "lightcone: this node is starting, or has not joined a cluster; "
                  "see `lightcone cluster status`");
    return self;
}

enum status etcd_server_listen(struct etcd_server *self, struct err *err) {
    const char *const *listen = self->config.settings.listen;
    if (listen[ETCD_PORT_GRPC] == NULL && listen[ETCD_PORT_JSON] == NULL) { return STATUS_OK; }
    enum status st = listen_grpc(self, err);
    if (st != STATUS_OK) {
        err_wrap(err, "listen.etcd");
        return st;
    }
    st = listen_json(self, err);
    if (st != STATUS_OK) { err_wrap(err, "listen.etcd_http"); }
    return st;
}

uint16_t etcd_server_port(const struct etcd_server *self, enum etcd_port port) {
    if (self->config.settings.listen[port] == NULL) { return 0; }
    return port == ETCD_PORT_GRPC ? rpc_listener_port(self->listener)
                                  : json_server_port(self->json);
}

void etcd_server_start(struct etcd_server *self) {
    if (self->json != NULL) { json_server_start(self->json); }
}

void etcd_server_drain(struct etcd_server *self, uint32_t drain_ms) {
    self->drain_ms = drain_ms;
    loop_post_completion(node_loop(self->config.node), &self->drain_task);
}

void etcd_server_stop(struct etcd_server *self) {
    json_server_destroy(self->json);
    self->json = NULL;
}

void etcd_server_destroy(struct etcd_server *self) {
    if (self == NULL) { return; }
    ASSERT(self->jobs == NULL);
    if (self->etcd != NULL) {
        timer_stop(self->etcd->config.timers, &self->drain_timer);
        etcd_destroy(self->etcd);
    }
    (void)rpc_pool_lend(self->config.rpc, RPC_POOL_TRANSACTIONS, 0);
    mem_free(self->routes);
    mem_free(self);
}
