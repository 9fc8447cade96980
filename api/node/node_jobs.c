// SPDX-License-Identifier: Apache-2.0
// Runners keep their locks and the status of their jobs in an ordinary keyspace. Every node scans
// it once a second while there are jobs, so that the alert needs no runner.
#include "api/node/node_internal.h"
#include "api/node/node_monitor.h"
#include "api/proto/job.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "txn/gateway/gateway.h"

#include <stdlib.h>
#include <string.h>

#define PAUSE_NS   UINT64_C(1000000000)
#define TIMEOUT_NS UINT64_C(5000000000)
#define FIRST_KEY  SLICE_LITERAL("job/")
#define END_KEY    SLICE_LITERAL("job0")
enum { PAGE_ROWS = 2 * CATALOG_JOBS_MAX, OWNER_ID_SIZE = 33 };

struct table {
    uint32_t count;
    uint64_t ids[CATALOG_JOBS_MAX];
    struct node_job jobs[CATALOG_JOBS_MAX];
};

struct node_jobs {
    struct router_call call;  // first
    struct node *node;
    uint64_t due_ns;  // UINT64_MAX while a page is awaited
    struct buf request;
    struct buf resume;  // the full key at which the scan continues; empty = none is under way
    struct table incoming;
    struct table known;  // empty after a failed scan
    uint32_t series_count;
    struct metric *series[CATALOG_JOBS_MAX];
};

static uint32_t position_of(const struct table *table, uint64_t id) {
    uint32_t at = 0;
    while (at < table->count && table->ids[at] != id) {
        at++;
    }
    return at;
}

struct node_job node_jobs_find(const struct node *node, const struct catalog_job *job) {
    const struct table *known = node->jobs != NULL ? &node->jobs->known : NULL;
    const uint32_t at = known != NULL ? position_of(known, job->id) : 0;
    if (known == NULL || at == known->count) { return (struct node_job){0}; }
    struct node_job it = known->jobs[at];
    struct hlc_ts since = it.position.v != 0 ? it.position : job->created;
    if (it.failing_since.v != 0) { since = hlc_smaller(since, it.failing_since); }
    const uint64_t now_us = node_core_wall_us(node->core);
    it.lag_us = now_us - min_u64(now_us, hlc_wall_us(since));
    return it;
}

// A node that cannot read the rows has no series, or its own partition would raise the alert.
static void end_scan(struct node_jobs *self, bool succeeded) {
    const struct catalog *catalog = node_core_catalog(self->node->core);
    struct metric *series[CATALOG_JOBS_MAX];
    uint32_t count = 0;
    self->known = self->incoming;
    if (!succeeded) { self->known.count = 0; }
    for (uint32_t i = 0; i < catalog_job_count(catalog); i++) {
        const struct catalog_job *job = catalog_job_at(catalog, i);
        const struct node_job it = node_jobs_find(self->node, job);
        if (!it.is_known) { continue; }
        series[count] = metric_acquire(METRIC_job_lag_seconds, job->name, NULL);
        metric_set(series[count++], (int64_t)it.lag_us * 1000);
    }
    while (self->series_count > 0) {
        metric_release(self->series[--self->series_count]);
    }
    for (; self->series_count < count; self->series_count++) {
        self->series[self->series_count] = series[self->series_count];
    }
    buf_reset(&self->resume);
    self->due_ns = loop_monotonic_ns() + PAUSE_NS;
}

// --- Rows

// The text reaches terminals and JSON.
static void copy_text(char *out, size_t size, struct slice text) {
    size = min_u64(size - 1, text.size);
    for (size_t i = 0; i < size; i++) {
        out[i] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
    }
    out[size] = '\0';
}

// Returns NULL unless the key is that prefix and the id of a job.
static struct node_job *job_of(struct table *table, struct slice key, const char *prefix) {
    char text[64];
    copy_text(text, sizeof(text), key);
    if (!slice_has_prefix(key, slice_from_string(prefix))) { return NULL; }
    const uint32_t at = position_of(table, strtoull(text + strlen(prefix), NULL, 10));
    return at < table->count ? &table->jobs[at] : NULL;
}

static void take_row(struct table *table, struct slice key, struct slice value) {
    struct node_job *job = job_of(table, key, PROTO_JOB_LOCK);
    if (job != NULL && value.size > OWNER_ID_SIZE) {
        copy_text(job->runner, sizeof(job->runner),
                  slice_make(value.data + OWNER_ID_SIZE, value.size - OWNER_ID_SIZE));
    }
    job = job_of(table, key, PROTO_JOB_STATUS);
    Lightcone__V1__JobStatus *status =
        job != NULL ? lightcone__v1__job_status__unpack(NULL, value.size, value.data) : NULL;
    if (status == NULL) { return; }
    job->position.v = status->position;
    job->failing_since.v = status->failing_since;
    copy_text(job->problem, sizeof(job->problem), slice_from_string(status->problem));
    lightcone__v1__job_status__free_unpacked(status, NULL);
}

static void on_page(struct router_call *call, const struct router_result *result) {
    struct node_jobs *self = (struct node_jobs *)call;
    if (result->status == STATUS_CANCELLED) { return; }  // the node is stopping
    struct codec_reader r;
    struct command_row row;
    struct slice resume;
    bool more = false;
    enum status st = result->status;
    codec_reader_init(&r, result->payload);
    while (st == STATUS_OK &&
           (st = command_scan_row_decode(&r, &row, &more, &resume)) == STATUS_OK && row.found) {
        take_row(&self->incoming, shard_user_key(row.key), row.value);
    }
    buf_reset(&self->resume);
    self->due_ns = 0;
    if (st != STATUS_OK || !more || buf_append(&self->resume, resume) != STATUS_OK) {
        end_scan(self, st == STATUS_OK && !more);
    }
}

static void read_page(struct node_jobs *self, struct slice start, uint64_t now_ns) {
    uint8_t end[SHARD_KEY_SIZE_MAX];
    struct codec_writer w = codec_rewrite(&self->request);
    command_scan_encode(&w, &(struct command_scan){
                                .snapshot.consistency = COMMAND_STRONG,
                                .start = start,
                                .end = shard_full_key(shard_keyspace_of(start), END_KEY, end),
                                .row_limit = PAGE_ROWS,
                            });
    self->call = (struct router_call){COMMAND_SCAN, .payload = buf_slice(&self->request),
                                      .deadline_ns = now_ns + TIMEOUT_NS, .done = on_page,
                                      .privileged = true};
    self->due_ns = UINT64_MAX;
    gateway_start(node_core_gateway(self->node->core), &self->call);
}

void node_jobs_turn(struct node *node, uint64_t now_ns) {
    const struct catalog *catalog = node_core_catalog(node->core);
    if (node->jobs == NULL && catalog_job_count(catalog) > 0) {
        node->jobs = mem_alloc(sizeof(*node->jobs));
        node->jobs->node = node;
        buf_init(&node->jobs->request, 4 * (size_t)SHARD_KEY_SIZE_MAX);
        buf_init(&node->jobs->resume, 2 * (size_t)SHARD_KEY_SIZE_MAX);
    }
    struct node_jobs *self = node->jobs;
    if (self == NULL || now_ns < self->due_ns) { return; }
    if (self->resume.size > 0) {
        read_page(self, buf_slice(&self->resume), now_ns);
        return;
    }
    self->incoming.count = catalog_job_count(catalog);
    for (uint32_t i = 0; i < self->incoming.count; i++) {
        self->incoming.ids[i] = catalog_job_at(catalog, i)->id;
        self->incoming.jobs[i] = (struct node_job){.is_known = true};
    }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_name(catalog, SLICE_LITERAL(SHARD_JOBS_KEYSPACE));
    uint8_t first[SHARD_KEY_SIZE_MAX];
    if (keyspace == NULL || self->incoming.count == 0) {
        end_scan(self, true);
    } else {
        read_page(self, shard_full_key(keyspace->id, FIRST_KEY, first), now_ns);
    }
}

void node__jobs_destroy(struct node_jobs *self) {
    if (self == NULL) { return; }
    while (self->series_count > 0) {
        metric_release(self->series[--self->series_count]);
    }
    buf_deinit(&self->request);
    buf_deinit(&self->resume);
    mem_free(self);
}
