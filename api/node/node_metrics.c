// SPDX-License-Identifier: Apache-2.0
// Parts that keep statistics of their own are read here, so that their hot paths count once.
#include "api/node/node_internal.h"
#include "api/node/node_monitor.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/obs/metrics.h"
#include "storage/engine/write_buffer.h"

#include <stdio.h>
#include <stdlib.h>

#define GAUGES_NS UINT64_C(1000000000)
enum { TURNS_A_COUNTED_ONE = 16 };  // counting the blocks of the cache slows reads down

static void set(enum metric_name name, const char *label, uint64_t value) {
    metrics_set(name, label, (int64_t)value);
}

static void set_transport(const struct node *node) {
    struct transport_stats stats;
    transport_stats(node->transport, &stats);
    set(METRIC_peer_bytes_total, "in", stats.bytes_received);
    set(METRIC_peer_bytes_total, "out", stats.bytes_sent);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_PEERS),
        transport_queued_bytes(node->transport));
    set(METRIC_peer_dropped_messages_total, NULL, stats.messages_dropped + stats.messages_lost);
    for (int i = TRANSPORT_REFUSAL_NONE + 1; i < TRANSPORT_REFUSAL_COUNT; i++) {
        set(METRIC_peer_refused_total, transport_refusal_name((enum transport_refusal)i),
            stats.refusals[i]);
    }
}

static struct metric *acquire(struct node_peer_series *out, enum metric_name name,
                              const char *label) {
    ASSERT(out->count < sizeof(out->acquired) / sizeof(out->acquired[0]));
    return out->acquired[out->count++] = metric_acquire(name, label, NULL);
}

static void add_series(struct node_peer_series *out, enum metric_name name, const char *label,
                       uint64_t value) {
    metric_set(acquire(out, name, label), (int64_t)value);
}

static void set_peer(struct node_peer_series *out, const struct node *node, struct node_id id) {
    char label[16];
    struct transport_peer_stats stats;
    if (transport_peer_stats(node->transport, id, &stats) != STATUS_OK) { return; }
    (void)snprintf(label, sizeof(label), "%u", id.v);
    const struct node_link_status link = node_core_link_status(node->core, id);
    const bool direct = stats.is_heard && link.via.v == 0 && link.broken_ns == 0;
    add_series(out, METRIC_peer_up, label, direct && node_health_hears(node->core, id));
    add_series(out, METRIC_peer_queue_bytes, label, stats.queue_bytes);
    const struct support_peer *peer = support_find(node_core_support(node->core), id);
    if (peer != NULL) {
        add_series(out, METRIC_peer_round_trip_seconds, label, peer->round_trip_ns);
        (void)acquire(out, METRIC_peer_round_trip_duration_seconds, label);  // fed by node_skew.c
    }
}

static int by_value(const void *a, const void *b) {
    const int64_t left = *(const int64_t *)a;
    const int64_t right = *(const int64_t *)b;
    return (left > right) - (left < right);
}

static int64_t median(int64_t *values, size_t count) {
    qsort(values, count, sizeof(values[0]), by_value);
    return values[count / 2];
}

// Against the median, one wrong clock shows at its own node alone.
static void set_clock(struct node_metrics *self, const struct node *node, uint64_t now_ns) {
    const struct hlc_skew *skew = node_core_skew(node->core);
    int64_t offsets_us[HLC_SKEW_PEERS_MAX + 1] = {0};
    int64_t drifts_ppm[HLC_SKEW_PEERS_MAX + 1] = {0};
    size_t count = 1;
    size_t drift_count = 1;
    for (uint32_t i = 0; i < skew->peer_count; i++) {
        struct hlc_skew_sample sample;
        if (skew->peers[i].counts && hlc_skew_best(skew, &skew->peers[i], now_ns, &sample)) {
            offsets_us[count++] = sample.offset_us;
            drift_count += hlc_drift_update(&self->drifts[i], skew->peers[i].node, sample,
                                            &drifts_ppm[drift_count]);
        }
    }
    metrics_set(METRIC_clock_offset_seconds, NULL, -median(offsets_us, count) * 1000);
    metrics_set(METRIC_clock_drift_ppm, NULL, -median(drifts_ppm, drift_count));
    const uint64_t time_us = node_core_wall_us(node->core);
    const uint64_t hlc_us = hlc_wall_us(node_core_hlc(node->core)->last);
    set(METRIC_clock_hlc_lead_seconds, NULL, hlc_us > time_us ? (hlc_us - time_us) * 1000 : 0);
    set(METRIC_clock_synced, NULL, skew->state == HLC_SKEW_SYNCED);
}

static void set_core(const struct node *node) {
    const struct router_stats router = router_stats(node_core_router(node->core));
    const struct waitroom_stats locks = participant_stats(node_core_participant(node->core)).locks;
    const struct gateway_stats gateway = gateway_stats(node_core_gateway(node->core));
    struct node_disk_status disk;
    node_core_disk(node->core, &disk);
    const struct watches *watches = node_core_watches(node->core);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_WATCHES),
        watches->prefetched.used + watches->urgent.used);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_LOCKS),
        participant_stats(node_core_participant(node->core)).locks_size);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_WAITING),
        participant_waiting_pool(node_core_participant(node->core))->used);
    set(METRIC_lock_waiters, NULL, locks.waiting + gateway.queued);
    set(METRIC_lock_oldest_seconds, NULL, locks.oldest_age_us * 1000);
    set(METRIC_clock_refused_total, NULL, router.clock_ahead + gateway.turned_away);
    set(METRIC_log_sync_pending_seconds, NULL, disk.pending_ns);
    set(METRIC_disk_healthy, NULL, disk.state == NODE_DISK_OK);
    set(METRIC_cluster_version, NULL, node_core_cluster_version(node->core));
}

// The series of a peer that has left are not acquired again, so they are freed.
static void set_peers(struct node_metrics *self, const struct node *node) {
    const struct catalog *catalog = node_core_catalog(node->core);
    struct node_peer_series current = {0};
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *peer = catalog_node_at(catalog, i);
        if (!node_id_equal(peer->id, node->self.id) && peer->state != CATALOG_NODE_DECOMMISSIONED) {
            set_peer(&current, node, peer->id);
        }
    }
    for (uint32_t i = 0; i < self->peers.count; i++) {
        metric_release(self->peers.acquired[i]);
    }
    self->peers = current;
}

static void set_verdict(struct node *node, const struct node_summary *summary) {
    struct node_verdict verdict = {.local = false};
    node_verdict_check(&verdict, node, summary);
    for (enum node_check check = 0; check < NODE_CHECK_COUNT; check++) {
        set(METRIC_health_problems, node_check_name(check), verdict.problems[check]);
    }
    set(METRIC_health_status, NULL, verdict.worst);
    set(METRIC_encryption_enabled, NULL, node->keyring != NULL);
}

void node_metrics_turn(struct node_metrics *self, struct node *node, uint64_t now_ns) {
    if (node->core == NULL) { return; }
    rocksdb_engine_count_blocks(loop_random(node->loop) % TURNS_A_COUNTED_ONE == 0);
    if (self->pins == NULL) { self->pins = metric_acquire(METRIC_job_lag_seconds, "(pins)", NULL); }
    if (node_summary_step(&self->summary, node->core, now_ns)) {
        set_verdict(node, &self->summary);
        metric_set(self->pins, (int64_t)self->summary.follower_lag_us * 1000);
    }
    node_jobs_turn(node, now_ns);
    node_backlog_step(&self->backlog, node->core, now_ns);
    if (now_ns < self->due_ns) { return; }
    self->due_ns = now_ns + GAUGES_NS;
    set_transport(node);
    set_clock(self, node, now_ns);
    set_core(node);
    set(METRIC_etcd_uncompacted_bytes, NULL, node_history_dominated_total(node->core));
    node_memory_publish(node->core);
    set_peers(self, node);
    node_home_status_publish(node->core);
    const struct rocksdb_engine_blocks blocks = rocksdb_engine_blocks();
    set(METRIC_store_cache_requests_total, "hit",
        blocks.cached * TURNS_A_COUNTED_ONE + node->reads.cached);
    set(METRIC_store_cache_requests_total, "miss",
        blocks.read * TURNS_A_COUNTED_ONE + node->reads.read);
}

static void set_store(const char *name, struct engine *engine) {
    struct engine_pressure pressure;
    engine_pressure(engine, &pressure);
    set(METRIC_disk_free_bytes, name, pressure.disk_free_size);
    set(METRIC_store_size_bytes, name, pressure.files_size);
    set(METRIC_store_memtable_bytes, name, pressure.memtable_size);
    set(METRIC_store_pending_compaction_bytes, name, pressure.compaction_pending_size);
    set(METRIC_store_level0_files, name, pressure.level0_files);
    set(METRIC_store_write_stopped, name, pressure.stalled);
    set(METRIC_store_debt_percent, name, engine_debt(engine) / 10);
}

static void set_memory(const struct node *node) {
    struct engine_pressure data;
    struct engine_pressure log;
    engine_pressure(node->data_engine, &data);
    engine_pressure(node->log_engine, &log);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_BLOCK_CACHE),
        data.cache_size + log.cache_size);
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_MEMTABLES),
        data.memtable_size + write_buffer_size(node->data_engine));
    set(METRIC_memory_used_bytes, memory_owner_name(MEMORY_LOG_INDEX), log.memtable_size);
    for (enum memory_owner owner = 0; owner < MEMORY_OWNER_COUNT; owner++) {
        set(METRIC_memory_budget_bytes, memory_owner_name(owner),
            owner == MEMORY_BLOCK_CACHE ? node->options.cache_size
                                        : memory_share(owner, node->options.memory_mb));
    }
}

void node_metrics_scrape(struct node *node) {
    struct loop_stats loop;
    loop_stats(node->loop, &loop);
    set(METRIC_loop_queue_tasks, NULL, loop.mailbox_count);
    set(METRIC_disk_reserve_bytes, NULL, node->options.disk_reserve_size);
    node__reads_measure(node);
    set_memory(node);
    set_store("data", node->data_engine);
    set_store("log", node->log_engine);
}

struct node_space node_metrics_space(const struct node *node) {
    struct engine_pressure data;
    struct engine_pressure log;
    engine_pressure(node->data_engine, &data);
    engine_pressure(node->log_engine, &log);
    return (struct node_space){.free_size = data.disk_free_size < log.disk_free_size
                                                ? data.disk_free_size
                                                : log.disk_free_size,
                               .reserve_size = node->options.disk_reserve_size,
                               .stores_size = data.files_size + log.files_size};
}
