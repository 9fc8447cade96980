// SPDX-License-Identifier: Apache-2.0
// node_flush.c - when `data` is flushed, so that the raft log can be trimmed and a restart stays
// short.
//
// `data` has no WAL: what is not flushed is replayed from the raft log. A flush is due when the log
// has grown by LOG_GROWTH since the last one, when a snapshot that was taken in waits for it, when
// the catalogue changed (few bytes, wanted at once after a restart), or after a minute in which
// anything was applied.
//
// Each flush adds a file to level 0, however small. So the node flushes a memtable just before
// RocksDB would, whose own flush trims nothing. While writes are slowed down, only that, a
// snapshot, a full disk or a much longer log asks for one.

#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_debt.h"

enum {
    FLUSH_LOG_GROWTH = 64 << 20,
    FLUSH_LOG_GROWTH_SLOWED = 512 << 20,
    FLUSH_MEMTABLE_PERCENT = 90,
};
#define FLUSH_LOOK_NS        UINT64_C(20000000)
#define FLUSH_CHECK_NS       UINT64_C(1000000000)
#define FLUSH_PERIOD_NS      UINT64_C(60000000000)
#define FLUSH_PERIOD_SOON_NS UINT64_C(5000000000)
#define SUPPORT_RETRY_NS     UINT64_C(10000000000)

static void flush_run(struct worker_job *job) {
    struct node_flush_job *flush = (struct node_flush_job *)job;
    flush->flushed = engine_flush(flush->node->data_engine) == STATUS_OK;
}

static void flush_done(struct worker_job *job) {
    struct node_flush_job *flush = (struct node_flush_job *)job;
    struct node *self = flush->node;
    flush->running = false;
    if (!flush->flushed) { LOG_WARN("node.flush.failed"); }
    node_core_flush_done(self->core, flush->flushed);
    seglog_request_summary(self->segments.log);
}

static bool memtable_is_nearly_full(struct node *self, uint64_t now_ns) {
    if (now_ns < self->flush_look_ns) { return false; }
    self->flush_look_ns = now_ns + FLUSH_LOOK_NS;
    return engine_memtable_percent(self->data_engine) + node__buffer_percent(self) >=
           FLUSH_MEMTABLE_PERCENT;
}

// After a crash, only a leader can tell which of the unflushed entries were committed.
static bool catalog_is_leaderless(struct node *self) {
    const struct replica *replica = replica_table_find(node_core_table(self->core), SHARD_CATALOG);
    uint64_t term = 0;
    return replica != NULL && replica_leader(replica, &term).v == 0;
}

static bool flush_wanted(struct node *self, uint64_t now_ns) {
    uint64_t version = catalog_version(node_core_catalog(self->core));
    uint64_t growth = raftlog_stats(self->log).bytes - self->flush_logged;
    if (growth > replica_table_log_budget(node_core_table(self->core))) { return true; }
    bool ripe = growth > FLUSH_LOG_GROWTH / 2 && memtable_is_nearly_full(self, now_ns);
    bool catalog = version != self->flush_catalog_version;
    // What is flushed lets the raft log be trimmed, which is what makes room.
    bool full = self->room != REPLICA_ROOM_ENOUGH;
    bool soon = full || catalog_is_leaderless(self);
    bool period = now_ns >= self->flush_due_ns + (soon ? FLUSH_PERIOD_SOON_NS : FLUSH_PERIOD_NS);
    if (!full && replica_table_debt(node_core_table(self->core)).slows) {
        return ripe || growth > FLUSH_LOG_GROWTH_SLOWED;
    }
    self->flush_catalog_version = version;
    return ripe || growth > FLUSH_LOG_GROWTH || catalog || period;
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
    bool soon = node_core_flush_wanted(self->core);
    if (!soon && now_ns < self->flush_due_ns + FLUSH_CHECK_NS) { return; }
    if (!soon && !flush_wanted(self, now_ns)) { return; }
    if (!soon && node__space_defers_flush(self, now_ns)) { return; }
    self->flush_due_ns = now_ns;
    self->flush_logged = raftlog_stats(self->log).bytes;
    if (!node_core_flush_begin(self->core)) { return; }
    self->flush_job.node = self;
    self->flush_job.job = (struct worker_job){.run = flush_run, .done = flush_done};
    self->flush_job.running = true;
    enum status st = worker_submit(self->flusher, &self->flush_job.job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}
