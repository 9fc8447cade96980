// SPDX-License-Identifier: Apache-2.0
// node_log.c - opens the store beneath the Raft log, and schedules its background work.
//
// A new node starts with RocksDB too, because it may join a cluster at an older version. It
// converts the empty store as soon as its identity records a version that allows segments.
#include "api/node/node_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/thread.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "storage/seglog/seglog_posix.h"

#include <stdio.h>
#include <unistd.h>

#define CONVERT_RETRY_NS UINT64_C(60000000000)

enum { SEGMENT_SIZE = 16 << 20 };

enum status node__log_open(struct node *self, const struct rocksdb_engine_options *legacy,
                           struct err *err) {
    struct node_segments *segments = &self->segments;
    const struct worker_config config = {.name = "logfiles", .jobs_max = 2};
    enum status st = worker_create(&config, &segments->preparer, err);
    if (st != STATUS_OK) { return st; }
    segments->dir = seglog_posix_create(legacy->path);
    seglog_posix_set_ballast(segments->dir, legacy->ballast);
    struct seglog_options options = {
        .dir = segments->dir,
        .close_legacy = engine_close,
        .segment_size = SEGMENT_SIZE,
        .index_size = legacy->write_buffer_size,
        .random = identity_incarnation(self->identity) ^ loop_wall_us(),
    };
    segments->converted = seglog_exists(segments->dir);
    if (!segments->converted) { st = rocksdb_engine_open(legacy, &options.legacy, err); }
    if (st != STATUS_OK) { return st; }
    st = seglog_open(&options, &segments->log, err);
    if (st != STATUS_OK) {
        err_wrap(err, "%s", legacy->path);
        return st;
    }
    self->log_engine = seglog_engine(segments->log);
    return STATUS_OK;
}

enum status node__log_rebuild(struct node *self, struct err *err) {
    char path[NODE_PATH_SIZE_MAX + 16];
    (void)snprintf(path, sizeof(path), "%s/log/CURRENT", self->data_dir);
    struct join_cluster cluster = {0};
    (void)identity_cluster(self->identity, &cluster);
    const struct node_log_rebuild rebuild = {
        cluster.self, self->data_store, hlc_larger(self->mark.mark, hlc_from_wall(loop_wall_us()))};
    enum status st = node_log_rebuild(&rebuild, self->log, err);
    if (st == STATUS_OK && self->log == NULL && access(path, F_OK) == 0) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "%s/log still holds a log; move it away, or start without this option",
                     self->data_dir);
    }
    if (st != STATUS_OK) {
        err_wrap(err, "--unsafe-rebuild-log");
    } else if (self->log != NULL) {
        st = raftlog_write_now(self->log);
        if (st != STATUS_OK) {
            return err_set(err, st, "cannot write the new log: %s", status_text(st));
        }
        LOG_WARN("node.log.rebuilt");
    }
    return st;
}

// The flush comes first: after a read error, recovery discards the entries up to a checkpoint.
void node__log_finish(struct node *self) {
    if (self->cluster.version < CLUSTER_VERSION_LOG_REPAIR || !self->segments.converted ||
        self->disk != NODE_DISK_OK || self->room != REPLICA_ROOM_ENOUGH) {
        return;
    }
    struct replica_table *table = node_core_table(self->core);
    (void)replica_table_flush_begin(table);
    if (engine_flush(self->data_engine) == STATUS_OK) { replica_table_checkpoint(table); }
    if (raftlog_write_now(self->log) == STATUS_OK) { (void)!seglog_seal(self->segments.log); }
}

void node__log_close(struct node *self) {
    worker_destroy(self->segments.preparer);
    if (self->log_engine != NULL) { engine_close(self->log_engine); }
    seglog_posix_destroy(self->segments.dir);
}

static void maintain_run(struct worker_job *base) {
    struct node_segments_job *job = (struct node_segments_job *)base;
    struct seglog *log = job->node->segments.log;
    job->status = seglog_maintain(log);
    if (job->status != STATUS_OK && seglog_is_converted(log)) {
        FATAL("cannot write the Raft log in %s/log: %s", job->node->data_dir,
              status_text(job->status));
    }
}

static void maintain_done(struct worker_job *base) {
    struct node_segments_job *job = (struct node_segments_job *)base;
    struct node_segments *segments = &job->node->segments;
    job->running = false;
    if (job->status != STATUS_OK) {
        LOG_WARN("node.log.not_converted", LOG_STATUS("status", job->status));
        segments->convert_due_ns = loop_monotonic_ns() + CONVERT_RETRY_NS;
    } else if (!segments->converted && seglog_is_converted(segments->log)) {
        LOG_INFO("node.log.converted");
        segments->converted = true;
    }
}

static void prepare_run(struct worker_job *base) {
    thread_stands_back(THREAD_A_HALF);
    seglog_prepare(((struct node_segments_job *)base)->node->segments.log);
}

static void prepare_done(struct worker_job *base) {
    ((struct node_segments_job *)base)->running = false;
}

static void submit(struct node *self, struct worker *worker, struct node_segments_job *job,
                   struct worker_job work) {
    if (job->running) { return; }
    *job = (struct node_segments_job){.job = work, .node = self, .running = true};
    const enum status st = worker_submit(worker, &job->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job of each kind at a time
}

void node__log_turn(struct node *self) {
    struct node_segments *segments = &self->segments;
    if (self->stopping) { return; }
    // This version is durable in the identity, which older binaries then refuse.
    if (!segments->converted && self->cluster.version >= CLUSTER_VERSION_LOG_SEGMENTS &&
        loop_monotonic_ns() >= segments->convert_due_ns) {
        segments->convert_due_ns = UINT64_MAX;
        seglog_convert(segments->log);
    }
    if (self->cluster.version >= CLUSTER_VERSION_LOG_REPAIR) {
        seglog_enable_copies(segments->log);
    }
    if (seglog_wants_maintain(segments->log)) {
        submit(self, self->log_writer, &segments->maintain,
               (struct worker_job){.run = maintain_run, .done = maintain_done});
    }
    if (seglog_wants_prepare(segments->log)) {
        submit(self, segments->preparer, &segments->prepare,
               (struct worker_job){.run = prepare_run, .done = prepare_done});
    }
}
