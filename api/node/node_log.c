// SPDX-License-Identifier: Apache-2.0
// node_log.c - opens the store beneath the Raft log, and schedules its background work.
#include "api/node/node_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/thread.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "storage/seglog/seglog_posix.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DIRECTORY_MODE = 0750 };

struct log_files {
    bool has_manifest;
    bool has_segments;
    bool has_others;
};

static enum status note_file(void *ctx, const char *name) {
    struct log_files *files = ctx;
    if (strcmp(name, SEGLOG_MANIFEST) == 0) {
        files->has_manifest = true;
    } else if (seglog_is_own_file(name)) {
        files->has_segments = true;
    } else if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
               strcmp(name, "lost+found") != 0) {
        files->has_others = true;
    }
    return STATUS_OK;
}

static enum status make_directory(const struct node *self, const char *path, struct err *err) {
    if (mkdir(path, DIRECTORY_MODE) != 0 && errno != EEXIST) {
        return err_set(err, STATUS_IO, "%s: %s", path, strerrordesc_np(errno));
    }
    const int parent = open(self->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0 || fsync(parent) != 0) {
        FATAL("cannot sync %s: %s", self->data_dir, strerrordesc_np(errno));
    }
    (void)close(parent);
    return STATUS_OK;
}

// A member of a cluster once had a log. An empty one would forget votes and acknowledged writes.
static enum status create_if_new(struct node *self, const char *path,
                                 const struct seglog_options *options, struct err *err) {
    struct log_files files = {0};
    if (options->dir->list(options->dir, note_file, &files) != STATUS_OK && errno != ENOENT) {
        return err_set(err, STATUS_IO, "%s: %s", path, strerrordesc_np(errno));
    }
    if (files.has_manifest) { return STATUS_OK; }
    struct join_cluster cluster;
    const bool is_member = identity_cluster(self->identity, &cluster);
    if (files.has_others || (files.has_segments && is_member)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%s has files but no " SEGLOG_MANIFEST
                       ": it is not a store, or the file was lost; nothing was changed",
                       path);
    }
    if (is_member && !self->options.rebuilds_log) {
        return err_set(err, STATUS_NOT_FOUND, "%s does not contain a store", path);
    }
    enum status st = make_directory(self, path, err);
    if (st != STATUS_OK) { return st; }
    st = seglog_create(options, NULL);
    return st == STATUS_OK ? st : err_set(err, st, "cannot create %s: %s", path, status_text(st));
}

enum status node__log_open(struct node *self, uint64_t index_size, struct err *err) {
    struct node_segments *segments = &self->segments;
    const struct worker_config config = {.name = "logfiles", .jobs_max = 2};
    enum status st = worker_create(&config, &segments->preparer, err);
    if (st != STATUS_OK) { return st; }
    char path[NODE_PATH_SIZE_MAX + 8];
    (void)snprintf(path, sizeof(path), "%s/log", self->data_dir);
    segments->dir = seglog_posix_create(path);
    seglog_posix_set_ballast(segments->dir, self->space.log);
    const struct seglog_options options = {
        .dir = segments->dir,
        .segment_size = SEGLOG_SEGMENT_SIZE,
        .index_size = index_size,
        .random = identity_incarnation(self->identity) ^ loop_wall_us(),
        .cipher = node__cipher(self),
    };
    st = create_if_new(self, path, &options, err);
    if (st != STATUS_OK) { return st; }
    st = seglog_open(&options, &segments->log, err);
    if (st != STATUS_OK) {
        err_wrap(err, "%s", path);
        return st;
    }
    self->log_engine = seglog_engine(segments->log);
    return STATUS_OK;
}

enum status node__log_rebuild(struct node *self, struct err *err) {
    char path[NODE_PATH_SIZE_MAX + 16];
    (void)snprintf(path, sizeof(path), "%s/log/" SEGLOG_MANIFEST, self->data_dir);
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
    if (self->disk != NODE_DISK_OK || self->room != REPLICA_ROOM_ENOUGH) { return; }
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
    const struct node *self = ((struct node_segments_job *)base)->node;
    const enum status st = seglog_maintain(self->segments.log);
    if (st != STATUS_OK) {
        FATAL("cannot write the Raft log in %s/log: %s", self->data_dir, status_text(st));
    }
}

static void prepare_run(struct worker_job *base) {
    thread_stands_back(THREAD_A_HALF);
    seglog_prepare(((struct node_segments_job *)base)->node->segments.log);
}

static void job_done(struct worker_job *base) {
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
    if (seglog_wants_maintain(segments->log)) {
        submit(self, self->log_writer, &segments->maintain,
               (struct worker_job){.run = maintain_run, .done = job_done});
    }
    if (seglog_wants_prepare(segments->log)) {
        submit(self, segments->preparer, &segments->prepare,
               (struct worker_job){.run = prepare_run, .done = job_done});
    }
}
