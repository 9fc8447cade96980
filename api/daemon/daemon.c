// SPDX-License-Identifier: Apache-2.0
// daemon.c - composes node, gRPC server, Data and Admin.
//
// The server starts before the node's loop does. Until the node has an identity, calls are refused
// with a reason and the health service says NOT_SERVING, so that a load balancer waits.

#include "api/daemon/daemon.h"

#include "api/access/access.h"
#include "api/admin/admin.h"
#include "api/daemon/monitor.h"
#include "api/daemon/os.h"
#include "api/data/data.h"
#include "api/diagnostics/diagnostics.h"
#include "api/homes/homes.h"
#include "api/node/node_encryption.h"
#include "api/node/node_monitor.h"
#include "api/proto/services.descriptor.h"
#include "api/rpc/setup.h"
#include "api/sso/sso.h"
#include "api/stream/stream.h"
#include "controlplane/catalog/catalog_epochs.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/system_time.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_turns.h"
#include "dataplane/transport/transport_address.h"
#include "storage/engine/engine.h"
#include "storage/engine/rocksdb_engine.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum { DAEMON_DRAIN_MS = 1000, DAEMON_HEALTH_NS = 100000000, DAEMON_DISTANCES_NS = 1000000000 };
// Other nodes wait a second for a silent one before they acknowledge a creation.
enum { DAEMON_FRESH_NS = 850000000, DAEMON_RENEW_NS = 50000000 };
// With TLS a connection takes no new calls after an hour, and its long streams have to leave it.
enum { DAEMON_STREAM_AGE_MS = 3600000 };

enum daemon_directory { DIRECTORY_NONE, DIRECTORY_STALE, DIRECTORY_CONFIRMED };

struct daemon {
    enum daemon_directory directory;  // loop: as published
    enum node_health health;          // loop: as published
    uint64_t epochs_stamp;            // identifies what publish_epochs last published
    uint64_t health_due_ns;
    struct directory *published;  // owned by `data`, until the next one replaces it
    uint64_t renew_due_ns;
    bool has_homes;
    bool is_migrating;  // as published
    bool has_tls;
    bool shares_fairly;
    bool has_grants;     // loop: some have been published
    uint64_t distances;  // by which the published homes are ordered
    uint64_t distances_due_ns;
    struct monitor *monitor;
    struct node *node;
    struct rpc_server *server;
    bool is_serving;  // the server has started
    struct etcd_server *etcd;
    struct sso *sso;  // NULL = none
    struct access *access;
    struct data *data;
    struct admin *admin;
    struct diagnostics *diagnostics;
    struct retained_log *retained_log;
    struct streams streams;
    struct listeners listeners;
    // Whether the node stands in the catalogue, for daemon_wait_usable.
    pthread_mutex_t mu;
    pthread_cond_t changed;
    bool usable;
};

// --- the loop's side

static void add_topics(struct directory *directory, const struct catalog_keyspace *keyspace) {
    struct directory_entry entries[CATALOG_TOPICS_MAX] = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        const uint32_t id = catalog_topic_at(keyspace, i);
        if (id == 0) { continue; }
        entries[count++] = (struct directory_entry){id, slice_from_string(keyspace->topics[i])};
    }
    if (keyspace->topic_count == 0) { return; }
    struct directory *topics = directory_create(entries, count);
    directory_set_placeholder(topics, catalog_topic_placeholder(keyspace));
    directory_set_topics(directory, keyspace->id, topics);
}

static void add_homes(struct daemon *self, struct directory *directory, uint32_t keyspace) {
    if (!shard_is_home(keyspace) || directory_homes_of(directory, keyspace) != NULL) { return; }
    struct home_list list;
    home_lookup(self->node, keyspace, &list);
    directory_add_homes(directory, &list);
    self->has_homes = true;
}

// Freshness expires by itself, because after a pause the pollers may run before the loop does.
static void renew_directory(struct daemon *self) {
    const uint64_t now = loop_monotonic_ns();
    if (now < self->renew_due_ns) { return; }
    struct node_core *core = node_core_get(self->node);
    if (self->directory != DIRECTORY_CONFIRMED || !node_core_is_fresh(core)) {
        directory_set_stale_at(self->published, 0);
        return;
    }
    const bool alone = catalog_node_count(node_core_catalog(core)) == 1;
    directory_set_stale_at(self->published, alone ? UINT64_MAX : now + DAEMON_FRESH_NS);
    self->renew_due_ns = now + DAEMON_RENEW_NS;
}

static bool refuses_users(const struct daemon *self) {
    return self->has_tls && !self->has_grants;
}

static void publish_grants(struct daemon *self) {
    struct node_core *core = node_core_get(self->node);
    if (node_grants_are_trusted(node_core_grants(core))) {
        access_set_catalog(self->access, node_core_catalog(core));
        self->has_grants = true;
    }
    monitor_set_refuses_users(self->monitor, refuses_users(self));
}

static void publish_directory(struct daemon *self) {
    const struct catalog *catalog = node_core_catalog(node_core_get(self->node));
    // The grants go first: a request is never judged by grants older than its keyspace.
    publish_grants(self);
    const uint32_t all = catalog_keyspace_count(catalog);
    struct directory_entry *entries = mem_alloc_array(all + 1, sizeof(*entries));
    uint32_t count = 0;
    for (uint32_t i = 0; i < all; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (catalog_keyspace_is_deleted(keyspace)) { continue; }
        entries[count++] =
            (struct directory_entry){keyspace->id, slice_from_string(keyspace->name)};
    }
    struct directory *directory = directory_create(entries, count);
    self->has_homes = false;
    self->distances = home_lookup_distances(self->node);
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, entries[i].id);
        add_topics(directory, keyspace);
        add_homes(self, directory, keyspace->id);
        directory_set_ttl(directory, keyspace->id, keyspace->ttl_ms);
        if (keyspace->options.provenance) { directory_set_provenance(directory, keyspace->id); }
    }
    self->published = directory;
    self->renew_due_ns = 0;
    renew_directory(self);
    data_set_directory(self->data, directory);
    mem_free(entries);
    etcd_server_on_catalog(self->etcd);
}

static void tell_usable(struct daemon *self) {
    const struct catalog *catalog = node_core_catalog(node_core_get(self->node));
    if (catalog_node(catalog, node_self(self->node)->id) == NULL || node_is_migrating(self->node)) {
        return;
    }
    (void)pthread_mutex_lock(&self->mu);
    self->usable = true;
    (void)pthread_cond_broadcast(&self->changed);
    (void)pthread_mutex_unlock(&self->mu);
}

// Also runs before the server starts: a node that is replaying its log is not in the wrong cluster.
static void publish_cluster(struct daemon *self) {
    struct join_cluster stored;
    if (!node_stored_cluster(self->node, &stored)) { return; }
    rpc_cluster_set(self->server, stored.cluster.v, stored.self.v);
    self->is_migrating = stored.version < CLUSTER_VERSION_MIN;
    rpc_set_migrating(self->server, self->is_migrating);
}

static void on_ready(void *ctx) {
    struct daemon *self = ctx;
    struct node_core *core = node_core_get(self->node);
    (void)engine_forbid_blocking(getenv("LIGHTCONE_TEST_FORBID_BLOCKING") != NULL);
    publish_cluster(self);
    if (self->shares_fairly) { node_core_share_fairly(core, SHARD_QUANTUM); }
    data_set_node(self->data, node_core_gateway(core), node_core_collections(core),
                  node_core_hlc(core), node_self(self->node)->id);
    diagnostics_set_node(self->diagnostics, node_self(self->node)->id.v);
    tell_usable(self);
}

static void on_catalog_changed(void *ctx) {
    struct daemon *self = ctx;
    if (self->directory != DIRECTORY_NONE) { publish_directory(self); }
    if (self->is_migrating && self->has_grants) { publish_grants(self); }
    tell_usable(self);
}

// After a start the catalogue may be old: until it is current, requests get UNAVAILABLE instead
// of NOT_FOUND. After some seconds of silence, the stored keyspaces are served, and so are the
// stored grants if they are trusted.
static void open_when_current(struct daemon *self) {
    struct node_core *core = node_core_get(self->node);
    if (core == NULL || self->is_migrating || !node_core_is_current(core)) { return; }
    const enum daemon_directory wanted =
        node_core_was_confirmed(core) ? DIRECTORY_CONFIRMED : DIRECTORY_STALE;
    if (self->directory == wanted) { return; }
    self->directory = wanted;
    publish_directory(self);
}

// Judges in each turn until the node serves for the first time, then ten times a second.
static void publish_health(struct daemon *self) {
    const uint64_t now = env_now(node_env(self->node));
    if (now < self->health_due_ns) { return; }
    const enum node_health health =
        refuses_users(self) ? NODE_SERVES_NOTHING : node_health(node_core_get(self->node));
    if (health != self->health) {
        LOG_INFO("node.health.changed", LOG_U64("reads", health >= NODE_SERVES_READS),
                 LOG_U64("writes", health == NODE_SERVES_ALL));
        rpc_health_set(self->server, MONITOR_READ_SERVICE, health >= NODE_SERVES_READS);
        rpc_health_set(self->server, "", health == NODE_SERVES_ALL);
        rpc_health_set(self->server, RPC_DATA_SERVICE, health == NODE_SERVES_ALL);
        rpc_health_set(self->server, "lightcone.v1.Outbox", health == NODE_SERVES_ALL);
    }
    self->health = health;
    if (health != NODE_SERVES_NOTHING || self->health_due_ns != 0) {
        self->health_due_ns = now + DAEMON_HEALTH_NS;
    }
}

static void reorder_homes(struct daemon *self) {
    const uint64_t now = env_now(node_env(self->node));
    if (now < self->distances_due_ns) { return; }
    self->distances_due_ns = now + DAEMON_DISTANCES_NS;
    if (home_lookup_distances(self->node) != self->distances) { publish_directory(self); }
}

static void publish_epochs(struct daemon *self) {
    struct node_core *core = node_core_get(self->node);
    const struct catalog_epochs *epochs = catalog_epochs(node_core_catalog(core));
    const uint64_t stamp = epochs->version + 1;
    if (stamp == self->epochs_stamp) { return; }
    self->epochs_stamp = stamp;
    rpc_epochs_set(self->server, &epochs->list);
}

// No keyspaces are published meanwhile, but operators need their grants.
static void follow_migration(struct daemon *self) {
    struct node_core *core = node_core_get(self->node);
    if (core == NULL) { return; }
    self->is_migrating = node_is_migrating(self->node);
    if (!self->is_migrating) {
        rpc_set_migrating(self->server, false);
    } else if (!self->has_grants && node_core_is_current(core)) {
        publish_grants(self);
    }
}

static void on_turn(void *ctx) {
    struct daemon *self = ctx;
    if (self->is_migrating) { follow_migration(self); }
    if (self->data != NULL) { open_when_current(self); }
    if (self->directory != DIRECTORY_NONE) {
        publish_epochs(self);
        renew_directory(self);
        publish_health(self);
    }
    if (self->has_homes) { reorder_homes(self); }
    if (self->data != NULL) { data_turn(self->data); }
    if (self->admin != NULL) { admin_turn(self->admin); }
    if (self->etcd != NULL) { etcd_server_turn(self->etcd); }
    access_turn(self->access, env_now(node_env(self->node)));
    monitor_turn(self->monitor);
}

// --- start and stop

static void on_locked(void *ctx, const char *data_dir) {
    const struct daemon *self = ctx;
    if (self->retained_log != NULL) { retained_log_start(self->retained_log, data_dir); }
}

// Every address that the name stands for, since the server listens on all of them.
static bool is_loopback_name(const char *host) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *found = NULL;
    // An attempt to listen reports a name that does not resolve.
    if (getaddrinfo(host, NULL, &hints, &found) != 0) { return true; }
    bool is_loopback = true;
    for (const struct addrinfo *item = found; item != NULL; item = item->ai_next) {
        is_loopback = is_loopback && transport_address_is_loopback(item->ai_addr);
    }
    freeaddrinfo(found);
    return is_loopback;
}

static enum status check_address(const struct daemon_options *options, const char *listen,
                                 struct err *err) {
    struct transport_address address;
    enum status st = transport_address_parse(listen, &address);
    if (st != STATUS_OK) { return err_set(err, st, "\"%s\" is not host:port", listen); }
    if (options->node.tls != NULL || options->node.insecure || is_loopback_name(address.host)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "client traffic is neither encrypted nor authenticated: listening on the "
                   "non-loopback address %s needs insecure: true or tls.dir",
                   listen);
}

static enum status check_listen(const struct daemon_options *options, struct err *err) {
    enum status st = check_address(options, options->rpc_listen, err);
    for (enum etcd_port port = 0; port < ETCD_PORT_COUNT && st == STATUS_OK; port++) {
        const char *listen = options->etcd.listen[port];
        if (listen != NULL) { st = check_address(options, listen, err); }
    }
    return st;
}

static bool is_exposed(const char *listen) {
    struct transport_address address;
    return listen != NULL && transport_address_parse(listen, &address) == STATUS_OK &&
           !is_loopback_name(address.host);
}

// Without TLS, whoever reaches the port is an administrator anyway. A member of a cluster from
// before version 14 only warns, because an upgrade must not stop it.
static enum status check_grpc(const struct daemon *self, const struct daemon_options *options,
                              struct err *err) {
    const char *listen = is_exposed(options->rpc_listen) ? options->rpc_listen
                                                         : options->etcd.listen[ETCD_PORT_GRPC];
    if (!rpc_library_is_vulnerable() || !self->has_tls || !is_exposed(listen)) { return STATUS_OK; }
    struct join_cluster cluster;
    if (options->allows_vulnerable_grpc || (node_stored_cluster(self->node, &cluster) &&
                                            cluster.founded_version < CLUSTER_VERSION_14)) {
        LOG_WARN(
            "daemon.grpc_vulnerable", LOG_STR("address", listen),
            LOG_STR("hint",
                    "keep this port on a private network, or install a release build for amd64"));
        return STATUS_OK;
    }
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "this build's gRPC lets unauthenticated clients crash the node: install a release build "
        "for amd64, or set allow_vulnerable_grpc: true if only trusted hosts can reach %.60s",
        listen);
}

static enum status start_server(struct daemon *self, const struct daemon_options *options,
                                struct err *err) {
    struct rpc_config config = {
        .address = options->rpc_listen,
        .poller_count = options->poller_count,
        .calls_max = options->open_calls_max,
        .bytes_max = memory_share(MEMORY_REQUESTS, options->node.memory_mb),
        .reply_bytes_max = memory_share(MEMORY_REPLIES, options->node.memory_mb),
        .tls = options->node.tls,
        .stream_age_ms = options->node.tls != NULL ? DAEMON_STREAM_AGE_MS : 0,
        .gate = access_gate(self->access),
        .descriptors = slice_make(services_descriptor_set, services_descriptor_set_size),
    };
    enum status st = rpc_create(&config, &self->server, err);
    if (st != STATUS_OK) { return st; }
    struct data_config data = {
        .server = self->server,
        .loop = node_loop(self->node),
        .env = node_env(self->node),
        .jobs = node_jobs(self->node),
        .commit_size_max = options->commit_size_max,
        .transact_bytes_max = memory_share(MEMORY_TRANSACTIONS, options->node.memory_mb),
    };
    self->data = data_create(&data);
    self->admin = admin_create(self->node, options->dev);
    admin_set_tls(self->admin, options->node.tls, options->etcd.tls);
    access_set_tls(self->access, options->node.tls);
    access_set_sso(self->access, self->sso);
    admin_register(self->admin, self->server);
    const struct diagnostics_options diagnostics = {options->retained_log, options->config,
                                                    monitor_write_metrics, self->monitor};
    self->diagnostics = diagnostics_create(&diagnostics, self->server);
    streams_register(&self->streams, self->node, self->data, self->server);
    rpc_hello_register(self->server, options->node.region);
    publish_cluster(self);
    rpc_health_set(self->server, MONITOR_READ_SERVICE, false);
    const struct etcd_server_config etcd = {options->etcd, options->node.tls, self->node,
                                            self->server, self->access};
    self->etcd = etcd_server_create(&etcd);
    return etcd_server_listen(self->etcd, err);
}

static void tell_rpc_address(struct daemon *self, const struct daemon_options *options) {
    char address[CATALOG_ADDRESS_SIZE_MAX];
    const char *colon = strrchr(options->rpc_listen, ':');
    int host = colon != NULL ? (int)(colon - options->rpc_listen) : 0;
    (void)snprintf(address, sizeof(address), "%.*s:%u", host, options->rpc_listen,
                   rpc_port(self->server));
    node_set_rpc_address(self->node,
                         options->rpc_advertise != NULL ? options->rpc_advertise : address);
}

static void warn_unprotected(const char *hook, const char *risk, const char *what_to_do) {
    LOG_WARN("daemon.unprotected", LOG_STR("hook", hook), LOG_STR("risk", risk),
             LOG_STR("what_to_do", what_to_do));
}

// The node starts regardless: a library update must not take a whole cluster down.
static void check_hooks(const struct daemon *self) {
    const struct rpc_hooks grpc = rpc_hooks_test(self->server);
    const char *advice =
        grpc.is_tested
            ? "install the tarball or the image, which include a suitable gRPC library"
            : "the hook could not be tested; allow the node to use Unix sockets, and restart it";
    if (!grpc.uploads) {
        warn_unprotected("grpc_uploads",
                         "incomplete or unread requests can exhaust the node's memory", advice);
    }
    if (!grpc.accept) {
        warn_unprotected("grpc_accept",
                         "client connections can use up all file descriptors and stop the node",
                         advice);
    }
    if (!rocksdb_engine_is_hooked()) {
        warn_unprotected("rocksdb_io", "a full disk can stop the node",
                         "mount /proc, and use a build that links RocksDB statically");
    }
}

static struct daemon *daemon_new(void) {
    struct daemon *self = mem_alloc(sizeof(*self));
    int error = pthread_mutex_init(&self->mu, NULL);
    error |= pthread_cond_init(&self->changed, NULL);
    ASSERT(error == 0);
    return self;
}

enum status daemon_start(const struct daemon_options *options, struct daemon **out_daemon,
                         struct err *err) {
    struct daemon *self = daemon_new();
    struct node_options node = options->node;
    self->retained_log = options->retained_log;
    self->has_tls = options->node.tls != NULL;
    self->shares_fairly = options->shares_fairly;
    node.commit_size_max = options->commit_size_max;
    node.locked = on_locked;
    node.ready = on_ready;
    node.catalog_changed = on_catalog_changed;
    node.turn = on_turn;
    node.ctx = self;
    enum status st = check_listen(options, err);
    if (st == STATUS_OK && options->sso_file != NULL) {
        st = sso_create(options->sso_file, &self->sso, err);
    }
    if (st == STATUS_OK) { st = access_create(options->audit_file, &self->access, err); }
    if (st == STATUS_OK) { st = monitor_create(options->http_listen, &self->monitor, err); }
    listeners_collect(&self->listeners, LISTENER_OTHER);
    if (st == STATUS_OK) { st = node_create(&node, &self->node, err); }
    listeners_collect(&self->listeners, LISTENER_PEER);
    if (st == STATUS_OK) { st = check_grpc(self, options, err); }
    if (st == STATUS_OK) { st = start_server(self, options, err); }
    if (st == STATUS_OK) {
        check_hooks(self);
        tell_rpc_address(self, options);
        monitor_attach(self->monitor, self->node, self->server, self->data);
        rpc_start(self->server);
        self->is_serving = true;
        listeners_collect(&self->listeners, LISTENER_RPC);
        listeners_reassign(&self->listeners, etcd_server_port(self->etcd, ETCD_PORT_GRPC),
                           LISTENER_ETCD);
        listeners_reassign(&self->listeners, etcd_server_port(self->etcd, ETCD_PORT_JSON),
                           LISTENER_ETCD_HTTP);
        st = node_start(self->node, err);
    }
    if (st != STATUS_OK) {
        daemon_stop(self);
        return st;
    }
    etcd_server_start(self->etcd);
    listeners_log(&self->listeners);
    monitor_log_address(self->monitor);
    rpc_health_set(self->server, "lightcone.v1.Admin", true);
    *out_daemon = self;
    return STATUS_OK;
}

void daemon_stop(struct daemon *self) {
    if (self->monitor != NULL) { monitor_stopping(self->monitor); }
    if (self->is_serving) {
        etcd_server_drain(self->etcd, DAEMON_DRAIN_MS * 3 / 4);
        rpc_stop(self->server, DAEMON_DRAIN_MS);
    }
    if (self->etcd != NULL) { etcd_server_stop(self->etcd); }
    if (self->node != NULL) { node_stop(self->node); }
    etcd_server_destroy(self->etcd);
    diagnostics_destroy(self->diagnostics);
    monitor_destroy(self->monitor);
    if (self->admin != NULL) { admin_destroy(self->admin); }
    if (self->data != NULL) { data_destroy(self->data); }
    rpc_destroy(self->server);
    if (self->node != NULL) { node_destroy(self->node); }
    access_destroy(self->access);
    sso_destroy(self->sso);
    log_flush(true);
    (void)pthread_cond_destroy(&self->changed);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

bool daemon_wait_usable(struct daemon *self, uint32_t timeout_ms) {
    const struct timespec until = system_time_after(timeout_ms * UINT64_C(1000000));
    (void)pthread_mutex_lock(&self->mu);
    int error = 0;
    while (!self->usable && error == 0) {
        error = pthread_cond_clockwait(&self->changed, &self->mu, CLOCK_MONOTONIC, &until);
    }
    bool usable = self->usable;
    (void)pthread_mutex_unlock(&self->mu);
    return usable;
}

void daemon_set_slow_ms(const struct daemon *self, uint64_t ms) {
    data_set_slow_ms(self->data, ms);
}
void daemon_show_config(const struct daemon *self, const struct node_config *config) {
    diagnostics_set_config(self->diagnostics, config);
}
void daemon_reload_keys(const struct daemon *self, bool is_requested) {
    node_encryption_reload(self->node, is_requested);
}

void daemon_reload_sso(const struct daemon *self) {
    if (self->sso == NULL) { return; }
    sso_reload(self->sso);
    node_verdict_note_reload(self->node, NODE_FILES_SSO, sso_files_status(self->sso));
}

void daemon_note_certificates(const struct daemon *self, enum status st) {
    node_verdict_note_reload(self->node, NODE_FILES_CERTIFICATES, st);
}

void daemon_reopen_audit(const struct daemon *self) {
    access_reopen_audit(self->access);
}
const char *daemon_rpc_address(const struct daemon *self) {
    const char *bound = listeners_address(&self->listeners, LISTENER_RPC);
    return bound != NULL ? bound : node_self(self->node)->rpc_address;
}
uint64_t daemon_connections_refused(const struct daemon *self) {
    struct rpc_stats stats;
    rpc_stats(self->server, &stats);
    return stats.connections_refused;
}
