// SPDX-License-Identifier: Apache-2.0
// A request goes to all replicas of the home's first shard, so a stale leader hint cannot hide it.
//
//   PEER_HOME_STATUS  u8 is reply | u32 keyspace | u64 the requester's time | a reply's report
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/metrics.h"

#include <string.h>

enum { POLL_NS = 100000000, SERIES_MAX = SHARD_HOMES_MAX + 1 };

struct node_home_entry {
    struct node_home_entry *next;
    uint32_t keyspace;
    uint64_t requested_ns;
    uint64_t answered_ns;  // when `report` was requested; 0 = there is none
    struct node_home_report report;
    // While this node reports the home.
    uint64_t waiting_ns;  // since when a source has had no position; 0 = all have one
    struct metric *series[SERIES_MAX];
};

static struct node_home_entry *entry_of(struct node_core *core, uint32_t keyspace) {
    struct node_home_entry **link = &node_host(core)->homes->entries;
    while (*link != NULL && (*link)->keyspace != keyspace) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = mem_alloc(sizeof(**link));
        (*link)->keyspace = keyspace;
    }
    return *link;
}

static void drop_entry(struct node_home_entry **link) {
    struct node_home_entry *entry = *link;
    *link = entry->next;
    for (uint32_t i = 0; i < SERIES_MAX; i++) {
        metric_release(entry->series[i]);
    }
    mem_free(entry);
}

void node_core__home_status_deinit(struct node_core *self) {
    while (node_host(self)->homes->entries != NULL) {
        drop_entry(&node_host(self)->homes->entries);
    }
}

const struct shard_descriptor *node_home_first_shard(const struct node_core *core,
                                                     uint32_t keyspace) {
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, start);
    return shard_map_find(catalog_shard_map(node_host(core)->catalog),
                          slice_make(start, sizeof(start)));
}

bool node_home_is_unreachable(struct node_core *core, uint32_t keyspace) {
    const struct shard_descriptor *shard = node_home_first_shard(core, keyspace);
    return shard == NULL || node_health_is_lost(core, shard);
}

bool node_home_is_initializing(const struct node_core *core, uint32_t keyspace) {
    const struct catalog_keyspace *home =
        catalog_keyspace_by_id(node_host(core)->catalog, keyspace);
    return home != NULL && catalog_home_is_initializing(home);
}

// A later home that is still initializing has nothing that this one could lack.
static bool has_source_with_data(const struct node_core *core, uint32_t keyspace,
                                 const struct homes_status *status) {
    for (uint32_t i = 0; i < status->source_count; i++) {
        const uint32_t source = status->sources[i].keyspace;
        if (source < keyspace || !node_home_is_initializing(core, source)) { return true; }
    }
    return false;
}

static void measure_lag(struct node_core *core, struct node_home_entry *entry,
                        struct node_home_report *report) {
    const uint64_t now_ns = env_now(node_host(core)->env);
    const uint64_t wall_us = node_host_wall_us(core);
    const uint64_t waiting_ns = entry->waiting_ns != 0 ? entry->waiting_ns : now_ns;
    bool is_new = has_source_with_data(core, entry->keyspace, &report->status);
    entry->waiting_ns = 0;
    for (uint32_t i = 0; i < report->status.source_count; i++) {
        const uint64_t position_us = hlc_wall_us(report->status.sources[i].position);
        if (position_us == 0) {
            entry->waiting_ns = waiting_ns;
            report->lag_us[i] = (now_ns - waiting_ns) / 1000;
        } else {
            report->lag_us[i] = wall_us > position_us ? wall_us - position_us : 0;
            is_new = false;
        }
    }
    report->status.catching_up |= is_new || node_home_is_initializing(core, entry->keyspace);
}

bool node_home_status_local(struct node_core *core, uint32_t keyspace,
                            struct node_home_report *out) {
    const uint32_t count = catalog_homes(node_host(core)->catalog, keyspace).count;
    const struct shard_descriptor *shard = count > 0 ? node_home_first_shard(core, keyspace) : NULL;
    const struct replica *replica =
        shard != NULL ? replica_table_find(node_host(core)->table, shard->id) : NULL;
    if (replica == NULL || !replica_is_ready(replica)) { return false; }
    memset(out, 0, sizeof(*out));
    if (count > 1 && !homes_status(node_homes_replication(core), keyspace, &out->status)) {
        return false;
    }
    measure_lag(core, entry_of(core, keyspace), out);
    return true;
}

// --- Messages

static void encode_report(struct codec_writer *w, const struct node_home_report *report) {
    codec_put_u8(w, report->status.catching_up);
    codec_put_u8(w, (uint8_t)report->status.source_count);
    for (uint32_t i = 0; i < report->status.source_count; i++) {
        const struct homes_source_status *source = &report->status.sources[i];
        codec_put_u32(w, source->keyspace);
        codec_put_u64(w, source->position.v);
        codec_put_u8(w, source->connected);
        codec_put_u8(w, source->scanning);
        codec_put_varint(w, report->lag_us[i]);
    }
}

static void decode_report(struct codec_reader *r, struct node_home_report *out) {
    out->status.catching_up = codec_get_u8(r) != 0;
    out->status.source_count = codec_get_u8(r);
    if (out->status.source_count > SHARD_HOMES_MAX) { codec_fail(r); }
    for (uint32_t i = 0; i < out->status.source_count && r->status == STATUS_OK; i++) {
        struct homes_source_status *source = &out->status.sources[i];
        source->keyspace = codec_get_u32(r);
        source->position.v = codec_get_u64(r);
        source->connected = codec_get_u8(r) != 0;
        source->scanning = codec_get_u8(r) != 0;
        out->lag_us[i] = codec_get_varint(r);
    }
}

// A request has no report.
static void send_message(struct node_core *core, struct node_id to, uint32_t keyspace,
                         uint64_t requested_ns, const struct node_home_report *report) {
    const struct node_host *host = node_host(core);
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_u8(&w, report != NULL);
    codec_put_u32(&w, keyspace);
    codec_put_u64(&w, requested_ns);
    if (report != NULL) { encode_report(&w, report); }
    ASSERT(w.status == STATUS_OK);
    env_send(host->env, to, PEER_HOME_STATUS, buf_slice(host->scratch));
}

enum status node_home_status_receive(struct node_core *core, struct node_id from,
                                     struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const bool is_reply = codec_get_u8(&r) != 0;
    const uint32_t keyspace = codec_get_u32(&r);
    const uint64_t requested_ns = codec_get_u64(&r);
    struct node_home_report report = {0};
    if (is_reply) { decode_report(&r, &report); }
    const enum status st = codec_finish(&r);
    if (st != STATUS_OK || catalog_homes(node_host(core)->catalog, keyspace).count == 0) {
        return st;
    }
    struct node_home_entry *entry = entry_of(core, keyspace);
    if (is_reply && requested_ns > entry->answered_ns && requested_ns <= entry->requested_ns) {
        entry->answered_ns = requested_ns;
        entry->report = report;
    } else if (!is_reply && node_home_status_local(core, keyspace, &report)) {
        send_message(core, from, keyspace, requested_ns, &report);
    }
    return STATUS_OK;
}

bool node_home_status_poll(struct node_core *core, uint32_t keyspace, uint64_t since_ns,
                           struct node_home_report *out) {
    if (node_home_status_local(core, keyspace, out)) { return true; }
    const struct shard_descriptor *shard = node_home_first_shard(core, keyspace);
    if (shard == NULL) { return false; }
    struct node_home_entry *entry = entry_of(core, keyspace);
    const uint64_t now_ns = env_now(node_host(core)->env);
    if (now_ns >= entry->requested_ns + POLL_NS ||
        (entry->requested_ns < since_ns && now_ns >= since_ns)) {
        entry->requested_ns = now_ns;
        for (uint32_t i = 0; i < shard->replica_count; i++) {
            if (node_id_equal(shard->replicas[i].node, node_host(core)->id)) { continue; }
            send_message(core, shard->replicas[i].node, keyspace, now_ns, NULL);
        }
    }
    *out = entry->report;
    return entry->answered_ns != 0 && entry->answered_ns >= since_ns;
}

// --- Metrics

static void publish_home(struct node_core *core, struct node_home_entry *entry) {
    struct metric *series[SERIES_MAX] = {NULL};
    int64_t values[SERIES_MAX] = {0};
    struct node_home_report report;
    if (node_home_status_local(core, entry->keyspace, &report)) {
        const struct catalog_keyspace *home =
            catalog_keyspace_by_id(node_host(core)->catalog, entry->keyspace);
        series[0] = metric_acquire(METRIC_home_catching_up, home->name, NULL);
        values[0] = report.status.catching_up;
        for (uint32_t i = 0; i < report.status.source_count; i++) {
            const uint32_t number = shard_home_number(report.status.sources[i].keyspace);
            series[i + 1] =
                metric_acquire(METRIC_home_lag_seconds, home->name, home->homes.regions[number]);
            values[i + 1] = (int64_t)report.lag_us[i] * 1000;
        }
    } else {
        entry->waiting_ns = 0;
    }
    for (uint32_t i = 0; i < SERIES_MAX; i++) {
        metric_release(entry->series[i]);
        entry->series[i] = series[i];
    }
    for (uint32_t i = 0; i < SERIES_MAX && series[i] != NULL; i++) {
        metric_set(series[i], values[i]);
    }
}

void node_home_status_publish(struct node_core *core) {
    const struct node_host *host = node_host(core);
    for (uint32_t i = 0; i < catalog_keyspace_count(host->catalog); i++) {
        const uint32_t keyspace = catalog_keyspace_at(host->catalog, i)->id;
        if (shard_is_home(keyspace)) { (void)entry_of(core, keyspace); }
    }
    for (struct node_home_entry **link = &host->homes->entries; *link != NULL;) {
        publish_home(core, *link);
        if (catalog_keyspace_by_id(host->catalog, (*link)->keyspace) == NULL) {
            drop_entry(link);
        } else {
            link = &(*link)->next;
        }
    }
    const struct homes_stats stats = homes_stats(node_homes_replication(core));
    metrics_set(METRIC_home_transactions_total, NULL, (int64_t)stats.joins);
    metrics_set(METRIC_home_keys_total, NULL, (int64_t)stats.keys);
    metrics_set(METRIC_home_scans_total, NULL, (int64_t)stats.scans);
    metrics_set(METRIC_home_sent_bytes_total, NULL, (int64_t)stats.sent_bytes);
    metrics_set(METRIC_home_stock_transfers_total, NULL, (int64_t)stats.transfers);
}
