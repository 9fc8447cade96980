// SPDX-License-Identifier: Apache-2.0
// Each step ends with a durable change that the next plan sees, so no progress is recorded.
#include "api/node/migrate/migrate.h"

#include "api/node/identity.h"
#include "api/node/migrate/migrate_identity.h"
#include "api/node/migrate/migrate_log.h"
#include "dataplane/loop/clock.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/seglog/seglog_posix.h"

#include <limits.h>
#include <stdio.h>

struct migration {
    const char *data_dir;
    struct identity *identity;
    struct buf new_identity;
    char log_path[PATH_MAX];
    struct seglog_dir *log_dir;
    struct ballast *log_ballast;
    struct ballast *data_ballast;
    struct migrate_plan plan;
};

static void migration_init(struct migration *self, const char *data_dir) {
    *self = (struct migration){.data_dir = data_dir};
    buf_init(&self->new_identity, IDENTITY_SIZE_MAX);
    char data_path[PATH_MAX];
    (void)snprintf(data_path, sizeof(data_path), "%s/data", data_dir);
    (void)snprintf(self->log_path, sizeof(self->log_path), "%s/log", data_dir);
    self->data_ballast = ballast_create(data_path);
    self->log_ballast = ballast_create(self->log_path);
    self->log_dir = seglog_posix_create(self->log_path);
    seglog_posix_set_ballast(self->log_dir, self->log_ballast);
}

static void migration_deinit(struct migration *self) {
    seglog_posix_destroy(self->log_dir);
    ballast_destroy(self->log_ballast);
    ballast_destroy(self->data_ballast);
    buf_deinit(&self->new_identity);
    identity_close(self->identity);
}

static enum status plan_identity(struct migration *self, struct err *err) {
    struct buf stored;
    buf_init(&stored, IDENTITY_SIZE_MAX);
    enum status st = identity_read_bytes(self->identity, &stored, err);
    if (st == STATUS_NOT_FOUND) {
        (void)err_set(err, st, "%s: has no " IDENTITY_FILE ": not a Lightcone data directory",
                      self->data_dir);
    } else if (st == STATUS_OK) {
        const bool is_old = migrate_identity(buf_slice(&stored), &self->new_identity);
        self->plan.rewrites_identity = is_old;
        st = identity_load_bytes(self->identity, buf_slice(is_old ? &self->new_identity : &stored),
                                 err);
    }
    buf_deinit(&stored);
    return st;
}

// A missing log and corrupt segments are left for the node to report.
static enum status make_plan(struct migration *self, struct err *err) {
    const enum status st = plan_identity(self, err);
    if (st != STATUS_OK) { return st; }
    struct join_cluster cluster;
    const bool is_member = identity_cluster(self->identity, &cluster);
    self->plan.cluster_version = is_member ? cluster.version : 0;
    self->plan.removes_old_log = migrate_log_has_old_files(self->log_dir);
    // A node that never joined may have crashed while RocksDB created its store. For a member, the
    // attempt to copy reports the loss of CURRENT.
    self->plan.copies_log = self->plan.removes_old_log && !seglog_exists(self->log_dir) &&
                            (is_member || migrate_log_is_rocksdb(self->log_dir));
    return STATUS_OK;
}

static bool make_space(struct migration *self, enum status status) {
    return status == STATUS_NO_SPACE &&
           (ballast_release(self->log_ballast, 0) || ballast_release(self->data_ballast, 0));
}

static enum status write_identity(struct migration *self, struct err *err) {
    enum status st = STATUS_OK;
    do {
        st = identity_replace_file(self->identity, IDENTITY_FILE, buf_slice(&self->new_identity),
                                   err);
    } while (make_space(self, st));
    return st;
}

static enum status copy_log(struct migration *self, struct err *err) {
    const struct rocksdb_engine_options source_options = {
        .use = ROCKSDB_ENGINE_LOG,
        .path = self->log_path,
        .manual_compaction = true,
        .ballast = self->log_ballast,
    };
    struct engine *source = NULL;
    enum status st = rocksdb_engine_open(&source_options, &source, err);
    if (st != STATUS_OK) { return st; }
    const struct seglog_options options = {
        .dir = self->log_dir,
        .segment_size = SEGLOG_SEGMENT_SIZE,
        .index_size = SEGLOG_SEGMENT_SIZE,
        .random = loop_entropy(),
    };
    st = migrate_log_copy(&options, source);
    if (st == STATUS_OK) { return st; }
    return err_set(err, st, "%s: cannot copy the Raft log: %s", self->log_path, status_text(st));
}

static enum status run(struct migration *self, struct err *err) {
    // Only an error message uses the ID, so a full disk need not stop here.
    (void)!identity_write_pid(self->identity, NULL);
    enum status st = self->plan.rewrites_identity ? write_identity(self, err) : STATUS_OK;
    if (st != STATUS_OK || !self->plan.removes_old_log) { return st; }
    if (self->plan.copies_log) {
        identity_sync(self->identity);  // an earlier run may have been killed after its rename
        st = copy_log(self, err);
    } else {
        migrate_log_remove_old_files(self->log_dir);
    }
    if (st != STATUS_OK || !migrate_log_has_old_files(self->log_dir)) { return st; }
    return err_set(err, STATUS_IO, "%s: cannot delete the files of the old log", self->log_path);
}

enum status migrate_inspect(const char *data_dir, struct migrate_plan *out_plan, struct err *err) {
    struct migration self;
    migration_init(&self, data_dir);
    enum status st = identity_inspect(data_dir, &self.identity, err);
    if (st == STATUS_OK) { st = make_plan(&self, err); }
    if (st == STATUS_OK) { *out_plan = self.plan; }
    migration_deinit(&self);
    return st;
}

enum status migrate_directory(const char *data_dir, struct migrate_plan *out_plan,
                              struct err *err) {
    struct migration self;
    migration_init(&self, data_dir);
    enum status st = identity_inspect(data_dir, &self.identity, err);
    // The lock is a file, which must not appear in somebody else's directory.
    if (st == STATUS_OK) { st = plan_identity(&self, err); }
    if (st == STATUS_OK) { st = identity_lock(self.identity, err); }
    if (st == STATUS_OK) { st = make_plan(&self, err); }
    if (st == STATUS_OK && migrate_is_needed(&self.plan)) { st = run(&self, err); }
    if (st == STATUS_OK) { *out_plan = self.plan; }
    migration_deinit(&self);
    return st;
}
