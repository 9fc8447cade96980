// SPDX-License-Identifier: Apache-2.0
// The shard loop leaves its verdicts in atomics, and the HTTP thread turns them into pages.
#include "api/daemon/monitor.h"

#include "api/daemon/process.h"
#include "api/http/http.h"
#include "api/node/config.h"
#include "api/node/node_monitor.h"
#include "api/rpc/admission.h"
#include "api/rpc/setup.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/release.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOP_SILENCE_NS_MAX UINT64_C(30000000000)
static const char PLAIN_TEXT[] = "text/plain; charset=utf-8";
static const char DEFAULT_ADDRESS[] = NODE_CONFIG_HTTP_DEFAULT;

struct monitor {
    struct http_server *http;  // NULL = the default address was taken
    struct err why_absent;
    struct rpc_server *server;
    struct data *data;
    struct node *_Atomic node;  // set last: a thread that sees it sees server and data
    atomic_bool stopping;
    atomic_bool refuses_users;
    atomic_bool is_migrating;
    // The loop's, and its copies for the pages.
    struct node_metrics metrics;
    struct node_ready ready;
    _Atomic uint64_t turned_ns;  // 0 = not yet
    _Atomic enum node_ready_step step;
    _Atomic uint64_t awaited_shard;
};

// --- Pages

static bool answer(struct buf *body, bool good, const char *text) {
    return buf_append(body, slice_from_string(text)) == STATUS_OK && good;
}

static bool write_health(void *ctx, struct buf *body) {
    const struct monitor *self = ctx;
    const uint64_t turned_ns = self->turned_ns;
    const bool turns = turned_ns == 0 || loop_monotonic_ns() - turned_ns < LOOP_SILENCE_NS_MAX;
    return answer(body, turns, turns ? "ok\n" : "the shard loop has not turned for 30 s\n");
}

static bool write_readiness(void *ctx, struct buf *body) {
    const struct monitor *self = ctx;
    char text[80];
    if (self->stopping) { return answer(body, false, "the node is stopping\n"); }
    if (self->turned_ns == 0) { return answer(body, false, "the node is opening its stores\n"); }
    if (node_verdict_certificate_s(self->node) < 0) {
        return answer(body, false, "the node's certificate or its CA has expired\n");
    }
    if (self->is_migrating) {
        return answer(body, false, "the cluster is being migrated: see `cluster status`\n");
    }
    if (self->refuses_users) {
        return answer(body, false,
                      "the node refuses users until a catalog quorum confirms its grants\n");
    }
    switch (atomic_load(&self->step)) {
    case NODE_READY_IDENTITY:
        return answer(body, false,
                      "the node is waiting for `cluster init`, or for a node listed in `join`\n");
    case NODE_READY_CATALOG:
        return answer(body, false, "the node is waiting for a quorum of catalog replicas\n");
    case NODE_READY_CLOCK:
        return answer(body, false,
                      "the node is waiting for its clock to be confirmed: see `node skew`\n");
    case NODE_READY_REPLICAS:
        (void)snprintf(text, sizeof(text), "the replica of shard %" PRIu64 " is catching up\n",
                       self->awaited_shard);
        return answer(body, false, text);
    case NODE_READY:
        break;
    }
    return answer(body, true, "ok\n");
}

// Gives the verdict of gRPC's health service.
static bool write_service(const struct monitor *self, const char *service, struct buf *body) {
    if (self->stopping) { return answer(body, false, "the node is stopping\n"); }
    if (self->node == NULL) { return answer(body, false, "the node is opening its stores\n"); }
    if (rpc_health_is_serving(self->server, service)) { return answer(body, true, "ok\n"); }
    return answer(
        body, false,
        rpc_health_is_serving(self->server, MONITOR_READ_SERVICE)
            ? "the node's free disk space is below disk.reserve_mb\n"
            : "the node has no cluster, quorum, trusted clock or grants: see `cluster status`\n");
}

static bool write_serving(void *ctx, struct buf *body) {
    return write_service(ctx, RPC_DATA_SERVICE, body);
}

// For Kubernetes, where one probe both gates rollouts and routes clients. A full disk must not fail
// it, because clients need a node to delete data. Earlier releases ignore the parameter, so the
// manifests also work with their images.
static bool write_readiness_with_quorum(void *ctx, struct buf *body) {
    if (!write_readiness(ctx, body)) { return false; }
    buf_reset(body);
    return write_service(ctx, MONITOR_READ_SERVICE, body);
}

static void set_process(void) {
    const struct process_usage usage = process_usage();
    metrics_set(METRIC_process_cpu_seconds_total, NULL, (int64_t)usage.cpu_ns);
    metrics_set(METRIC_process_resident_memory_bytes, NULL, (int64_t)usage.resident_size);
    metrics_set(METRIC_process_open_fds, NULL, (int64_t)usage.files);
    metrics_set(METRIC_process_max_fds, NULL, (int64_t)usage.files_max);
    for (enum log_level level = 0; level < LOG_LEVEL_COUNT; level++) {
        metrics_set(METRIC_log_lines_total, log_level_name(level), (int64_t)log_line_count(level));
    }
    metrics_set(METRIC_log_dropped_lines_total, NULL, (int64_t)log_lost_count());
}

static void set_calls(const struct monitor *self) {
    struct rpc_stats calls;
    struct data_stats items;
    rpc_stats(self->server, &calls);
    data_stats(self->data, &items);
    metrics_set(METRIC_rpc_in_flight_requests, NULL, (int64_t)(calls.in_flight + items.in_flight));
    metrics_set(METRIC_rpc_refused_total, "overloaded", (int64_t)calls.refused);
    metrics_set(METRIC_rpc_refused_total, "descriptors", (int64_t)calls.connections_refused);
    metrics_set(METRIC_rpc_refused_total, "tls", (int64_t)rpc_handshakes_failed());
}

static void set_pool_memory(const struct monitor *self, enum memory_owner owner,
                            enum rpc_pool pool) {
    metrics_set(METRIC_memory_used_bytes, memory_owner_name(owner),
                (int64_t)rpc_pool_stats(self->server, pool).used);
}

static void set_pools(const struct monitor *self) {
    for (enum rpc_pool pool = 0; pool < RPC_POOL_COUNT; pool++) {
        const struct rpc_pool_stats stats = rpc_pool_stats(self->server, pool);
        metrics_set(METRIC_rpc_pool_used_percent, stats.name,
                    (int64_t)(100 * stats.used / stats.capacity));
        metrics_set(METRIC_rpc_pool_refused_total, stats.name, (int64_t)stats.refused);
    }
    set_pool_memory(self, MEMORY_REQUESTS, RPC_POOL_REQUESTS);
    set_pool_memory(self, MEMORY_REPLIES, RPC_POOL_REPLIES);
    set_pool_memory(self, MEMORY_TRANSACTIONS, RPC_POOL_TRANSACTIONS);
}

bool monitor_write_metrics(void *ctx, struct buf *body) {
    const struct monitor *self = ctx;
    struct node *node = self->node;
    set_process();
    if (node != NULL) {
        set_calls(self);
        set_pools(self);
        node_metrics_scrape(node);
    }
    return metrics_write_text(body) == STATUS_OK;
}

static const struct http_page PAGES[] = {
    {"/metrics", "text/plain; version=0.0.4; charset=utf-8", monitor_write_metrics, NULL},
    {"/healthz", PLAIN_TEXT, write_health, NULL},
    {"/readyz", PLAIN_TEXT, write_readiness_with_quorum, "quorum"},
    {"/readyz", PLAIN_TEXT, write_readiness, NULL},
    {"/servingz", PLAIN_TEXT, write_serving, NULL},
};

// --- Life

// Series with labels that are there before their first event, which rate() would miss otherwise.
static const struct {
    enum metric_name name;
    const char *second;
    const char *firsts[5];
} FIRST_SERIES[] = {
    {METRIC_gateway_attempts_total, NULL, {"answered", "refused", "silent"}},
    {METRIC_txn_commits_total, NULL, {"one", "many"}},
    {METRIC_txn_commit_duration_seconds, NULL, {"one", "many"}},
    {METRIC_txn_aborts_total, NULL, {"ABORTED_RETRY", "CONDITION_FAILED"}},
    {METRIC_txn_recoveries_total, NULL, {"committed", "aborted"}},
    {METRIC_raft_leader_changes_total, NULL, {"transfer", "lease", "higher_term", "disk", "clock"}},
    {METRIC_raft_elections_total, NULL, {"won", "lost", "timed_out"}},
    {METRIC_writes_slowed_total, NULL, {"small", "large"}},
    {METRIC_range_merges_total, NULL, {"done", "refused"}},
    {METRIC_range_splits_total, NULL, {"done", "refused"}},
    {METRIC_snapshots_total, "done", {"in", "out"}},
    {METRIC_snapshots_total, "failed", {"in", "out"}},
    {METRIC_snapshot_bytes_total, NULL, {"in", "out"}},
    {METRIC_outbox_deliveries_total, NULL, {"done", "later", "refused", "timed_out"}},
};

static void set_first_series(void) {
    const size_t firsts_max = sizeof(FIRST_SERIES[0].firsts) / sizeof(FIRST_SERIES[0].firsts[0]);
    for (size_t i = 0; i < sizeof(FIRST_SERIES) / sizeof(FIRST_SERIES[0]); i++) {
        for (size_t k = 0; k < firsts_max && FIRST_SERIES[i].firsts[k] != NULL; k++) {
            (void)metric_of(FIRST_SERIES[i].name, FIRST_SERIES[i].firsts[k],
                            FIRST_SERIES[i].second);
        }
    }
    metric_set(metric_of(METRIC_build_info, RELEASE_VERSION, release_commit), 1);
    metrics_set(METRIC_process_start_time_seconds, NULL, (int64_t)loop_wall_us() * 1000);
}

enum status monitor_create(const char *address, struct monitor **out, struct err *err) {
    struct monitor *self = mem_alloc(sizeof(*self));
    const struct http_config config = {address != NULL ? address : DEFAULT_ADDRESS, PAGES,
                                       sizeof(PAGES) / sizeof(PAGES[0]), self};
    set_first_series();
    const enum status st = http_start(&config, &self->http, &self->why_absent);
    if (st != STATUS_OK && address != NULL) {
        (void)err_set(err, st, "listen.http: %.200s", self->why_absent.message);
        mem_free(self);
        return st;
    }
    *out = self;
    return STATUS_OK;
}

void monitor_attach(struct monitor *self, struct node *node, struct rpc_server *server,
                    struct data *data) {
    self->server = server;
    self->data = data;
    self->node = node;
}

void monitor_log_address(const struct monitor *self) {
    if (self->http != NULL) {
        LOG_INFO("daemon.http.listening", LOG_STR("address", http_address(self->http)));
    } else {
        LOG_WARN("daemon.http.absent", LOG_STR("why", self->why_absent.message),
                 LOG_STR("set", "listen.http"));
    }
}

void monitor_turn(struct monitor *self) {
    struct node *node = self->node;
    if (node == NULL) { return; }
    const uint64_t now_ns = loop_monotonic_ns();
    atomic_store_explicit(&self->turned_ns, now_ns, memory_order_relaxed);
    node_metrics_turn(&self->metrics, node, now_ns);
    if (self->ready.step == NODE_READY) { return; }
    self->is_migrating = node_is_migrating(node);
    if (self->is_migrating) { return; }
    node_ready_advance(&self->ready, node_core_get(node));
    self->awaited_shard = self->ready.shard.v;
    self->step = self->ready.step;
    if (self->ready.step == NODE_READY) { LOG_INFO("node.ready"); }
}

void monitor_set_refuses_users(struct monitor *self, bool refuses) {
    self->refuses_users = refuses;
}

void monitor_stopping(struct monitor *self) {
    self->stopping = true;
}

void monitor_destroy(struct monitor *self) {
    if (self == NULL) { return; }
    http_stop(self->http);
    mem_free(self);
}
