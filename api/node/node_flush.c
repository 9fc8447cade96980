// SPDX-License-Identifier: Apache-2.0
// node_flush.c - flushes `data` when node_schedule.h says so, and writes the small durable records.

#include "api/node/node_internal.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

#define SUPPORT_RETRY_NS UINT64_C(10000000000)

static void flush_run(struct worker_job *job) {
    struct node_flush_job *flush = (struct node_flush_job *)job;
    node__revoked_save(flush->node);
    flush->flushed = engine_flush(flush->node->data_engine) == STATUS_OK;
}

static void flush_done(struct worker_job *job) {
    struct node_flush_job *flush = (struct node_flush_job *)job;
    struct node *self = flush->node;
    flush->running = false;
    if (!flush->flushed) { LOG_WARN("node.flush.failed"); }
    if (!node__revoked_save_done(self)) {
        node_grants_flush_done(node_core_grants(self->core), false);
    }
    node_core_flush_done(self->core, flush->flushed);
    seglog_request_summary(self->segments.log);
}

// --- The clock's mark, on another thread, because a flush may be waiting for space

static void mark_run(struct worker_job *job) {
    struct node_mark_job *mark = (struct node_mark_job *)job;
    mark->kept = node_mark_write(&mark->node->mark, mark->mark) == STATUS_OK;
}

static void mark_done(struct worker_job *job) {
    struct node_mark_job *mark = (struct node_mark_job *)job;
    mark->running = false;
    if (mark->kept) {
        node_core_clock_kept(mark->node->core, mark->mark);
    } else {
        LOG_WARN("node.clock.mark_failed");
    }
}

void node__mark_on_time(struct node *self) {
    struct node_mark_job *mark = &self->mark_job;
    if (self->core == NULL || mark->running) { return; }
    if (!node_core_clock_wanted(self->core, &mark->mark)) { return; }
    mark->node = self;
    mark->job = (struct worker_job){.run = mark_run, .done = mark_done};
    mark->running = true;
    enum status st = worker_submit(self->metadata_writer, &mark->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}

// --- The cluster's versions, likewise

static void versions_run(struct worker_job *job) {
    struct node_versions_job *versions = (struct node_versions_job *)job;
    struct err err = {STATUS_OK, ""};
    do {
        versions->kept = identity_keep_versions(versions->node->identity, versions->versions.needed,
                                                versions->versions.known, &err) == STATUS_OK;
    } while (!versions->kept && node__make_space(versions->node, err.status));
    if (!versions->kept) { LOG_WARN("node.version.not_kept", LOG_STR("why", err.message)); }
}

static void versions_done(struct worker_job *job) {
    struct node_versions_job *versions = (struct node_versions_job *)job;
    struct node *self = versions->node;
    versions->running = false;
    if (!versions->kept) { return; }
    self->cluster.version = versions->versions.known;
    node_core_versions_kept(self->core, versions->versions);
    LOG_INFO("node.version", LOG_U64("cluster", versions->versions.known),
             LOG_U64("needed", versions->versions.needed));
}

void node__versions_on_time(struct node *self) {
    struct node_versions_job *versions = &self->versions_job;
    if (self->core == NULL || versions->running) { return; }
    if (!node_core_versions_wanted(self->core, &versions->versions)) { return; }
    transport_set_version_min(self->transport, versions->versions.needed);
    versions->node = self;
    versions->job = (struct worker_job){.run = versions_run, .done = versions_done};
    versions->running = true;
    enum status st = worker_submit(self->metadata_writer, &versions->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}

// --- The record of support, likewise

static void support_run(struct worker_job *job) {
    struct node_support_job *support = (struct node_support_job *)job;
    struct err err = {STATUS_OK, ""};
    do {
        support->kept =
            identity_keep_support(support->node->identity, support->record_ns, &err) == STATUS_OK;
    } while (!support->kept && node__make_space(support->node, err.status));
    if (!support->kept) { LOG_WARN("node.support.not_kept", LOG_STR("why", err.message)); }
}

static void support_done(struct worker_job *job) {
    struct node_support_job *support = (struct node_support_job *)job;
    support->running = false;
    if (support->kept) {
        support_record_kept(node_core_support(support->node->core), support->record_ns);
    } else {
        support->due_ns = env_now(&support->node->env) + SUPPORT_RETRY_NS;
    }
}

void node__support_on_time(struct node *self, uint64_t now_ns) {
    struct node_support_job *support = &self->support_job;
    if (self->core == NULL || support->running || now_ns < support->due_ns) { return; }
    support->record_ns = node_core_support_wanted(self->core);
    if (support->record_ns == 0) { return; }
    support->node = self;
    support->job = (struct worker_job){.run = support_run, .done = support_done};
    support->running = true;
    enum status st = worker_submit(self->metadata_writer, &support->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}

void node__flush_on_time(struct node *self, uint64_t now_ns) {
    if (self->core == NULL || self->flush_job.running) { return; }
    self->schedule.is_corrupt = self->repair.is_corrupt;
    if (!node_schedule_wants_flush(&self->schedule, self->core, now_ns)) { return; }
    node_schedule_note_flush(&self->schedule, self->core, now_ns);
    if (!node_core_flush_begin(self->core)) { return; }
    node__revoked_save_begin(self);
    self->flush_job.node = self;
    self->flush_job.job = (struct worker_job){.run = flush_run, .done = flush_done};
    self->flush_job.running = true;
    enum status st = worker_submit(self->flusher, &self->flush_job.job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}
