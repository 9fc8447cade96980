// SPDX-License-Identifier: Apache-2.0
// node_repair.c - replaces a corrupt data store at startup, and deletes it once peers have sent
// every replica again. See docs/internals/protocols/storage.md.
//
// Corruption often stops the process before it can ask its peers, so two empty files in the store
// carry the decision to the next start. They move into quarantine with it.
#include "api/node/node_internal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "storage/engine/engine_fault.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define STORE      "data"
#define NEW_STORE  "data.rebuild"
#define QUARANTINE "data.quarantine"
#define CORRUPT    STORE "/CORRUPT"
#define REDUNDANT  STORE "/REDUNDANT"

#define CHECK_NS UINT64_C(500000000)

// Within SETTLE_CHECKS, heartbeats are exchanged and leaderships move.
enum { SETTLE_CHECKS = 8, FILE_MODE = 0600, OPEN_DIRECTORIES_MAX = 4 };

struct path {
    char text[NODE_PATH_SIZE_MAX + 32];
};

static struct path path_of(const struct node *self, const char *name) {
    struct path path;
    (void)snprintf(path.text, sizeof(path.text), "%s/%s", self->data_dir, name);
    return path;
}

static bool exists(const struct node *self, const char *name) {
    return access(path_of(self, name).text, F_OK) == 0;
}

static bool sync_directory(const struct node *self, const char *name) {
    const int fd = open(path_of(self, name).text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool is_synced = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0) { (void)close(fd); }
    return is_synced;
}

// Not synced, because losing either file only postpones the repair.
static bool create_file(const struct node *self, const char *name) {
    const int fd =
        open(path_of(self, name).text, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    return fd >= 0 && close(fd) == 0;
}

static bool remove_file(const struct node *self, const char *name) {
    return (unlink(path_of(self, name).text) == 0 || errno == ENOENT) &&
           sync_directory(self, STORE);
}

static int remove_entry(const char *path, const struct stat *info, int kind, struct FTW *walk) {
    (void)info, (void)kind, (void)walk;
    return remove(path);
}

static bool remove_tree(const struct node *self, const char *name) {
    return !exists(self, name) || nftw(path_of(self, name).text, remove_entry, OPEN_DIRECTORIES_MAX,
                                       FTW_DEPTH | FTW_PHYS) == 0;
}

static enum status move(const struct node *self, const char *from, const char *to,
                        struct err *err) {
    if (rename(path_of(self, from).text, path_of(self, to).text) != 0) {
        return err_set(err, STATUS_IO, "cannot rename %s: %s", from, strerrordesc_np(errno));
    }
    if (!sync_directory(self, ".")) { FATAL("cannot sync %s", self->data_dir); }
    return STATUS_OK;
}

// --- Startup

static void on_corruption(void *ctx) {
    struct node *self = ctx;
    if (!self->repair.is_corrupt && create_file(self, CORRUPT)) { self->repair.is_corrupt = true; }
}

static enum status create_store(struct node *self, struct err *err) {
    if (!remove_tree(self, NEW_STORE)) {
        return err_set(err, STATUS_IO, "cannot delete " NEW_STORE ": %s", strerrordesc_np(errno));
    }
    const struct path path = path_of(self, NEW_STORE);
    const struct rocksdb_engine_options options = {.use = ROCKSDB_ENGINE_DATA,
                                                   .path = path.text,
                                                   .create_if_missing = true,
                                                   .cipher = node__cipher(self)};
    struct engine *store = NULL;
    enum status st = rocksdb_engine_open(&options, &store, err);
    if (st != STATUS_OK) { return st; }
    st = node_data_repair_begin(store, self->log);
    engine_close(store);
    return st == STATUS_OK ? st
                           : err_set(err, st, "cannot write " NEW_STORE ": %s", status_text(st));
}

// After a failure, the node continues with the old store.
static void quarantine_store(struct node *self) {
    struct err err = {0};
    if (create_store(self, &err) == STATUS_OK && move(self, STORE, QUARANTINE, &err) == STATUS_OK) {
        LOG_WARN("store.quarantined");
        return;
    }
    LOG_WARN("store.repair_blocked", LOG_STR("why", err.message));
    err_wrap(&err, "restart the node to retry");
    self->repair.failure = err;
}

static bool is_plain_directory(const struct node *self) {
    struct stat parent;
    struct stat store;
    return stat(self->data_dir, &parent) == 0 && lstat(path_of(self, STORE).text, &store) == 0 &&
           S_ISDIR(store.st_mode) && store.st_dev == parent.st_dev;
}

enum status node__data_open(struct node *self, struct rocksdb_engine_options *options,
                            struct err *err) {
    struct node_repair *repair = &self->repair;
    if (repair->is_due) { quarantine_store(self); }
    repair->has_quarantine = exists(self, QUARANTINE);
    if (repair->has_quarantine && !exists(self, STORE)) {
        const enum status st = move(self, NEW_STORE, STORE, err);
        if (st != STATUS_OK) { return st; }
    }
    repair->is_redundant = exists(self, REDUNDANT);
    const bool may_replace = repair->is_redundant && !repair->has_quarantine && !repair->is_due &&
                             !self->options.rebuilds_log && is_plain_directory(self);
    enum status st = STATUS_CORRUPT;
    if (!may_replace || !exists(self, CORRUPT)) {
        (void)unlink(path_of(self, CORRUPT).text);
        options->on_corruption = on_corruption;
        options->ctx = self;
        st = rocksdb_engine_open(options, &self->data_store, err);
        if (st == STATUS_CORRUPT && may_replace) { engine_fault_report(STORE, st, err->message); }
    }
    repair->is_immovable = !is_plain_directory(self);
    repair->is_due = may_replace && st == STATUS_CORRUPT;
    repair->is_corrupt = repair->is_corrupt && !repair->is_due;
    return repair->is_due ? STATUS_OK : st;
}

// --- While the node runs

static void update_run(struct worker_job *job) {
    struct node_repair *repair = (struct node_repair *)job;
    if (repair->has_quarantine) {
        repair->succeeded = remove_tree(repair->node, QUARANTINE);
    } else if (repair->is_redundant) {
        repair->succeeded = remove_file(repair->node, REDUNDANT);
    } else {
        repair->succeeded = create_file(repair->node, REDUNDANT);
    }
}

static void update_done(struct worker_job *job) {
    struct node_repair *repair = (struct node_repair *)job;
    repair->running = false;
    if (!repair->succeeded) { return; }
    if (repair->has_quarantine) {
        LOG_INFO("store.rebuilt");
        repair->has_quarantine = false;
        node_corruption_set_rebuilding(repair->node->core, false);
    } else {
        repair->is_redundant = !repair->is_redundant;
    }
}

// Deletes the quarantined store if there is one, and otherwise toggles REDUNDANT.
static void update_files(struct node *self) {
    struct node_repair *repair = &self->repair;
    repair->node = self;
    repair->job = (struct worker_job){.run = update_run, .done = update_done};
    repair->running = true;
    const enum status st = worker_submit(repair->worker, &repair->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time
}

static const char *find_obstacle(struct node *self) {
    if (self->repair.failure.status != STATUS_OK) { return self->repair.failure.message; }
    // Nothing is known about the other copies of a closed shard.
    if (node_is_migrating(self)) { return "the cluster is being migrated"; }
    if (self->repair.is_immovable) { return "data/ is a symbolic link or a mount point"; }
    if (self->space.data_free_size < self->space.data_size + self->options.disk_reserve_size) {
        return "the disk has no space for a second copy of data/";
    }
    return node_data_repair_obstacle(self->core);
}

void node__repair_on_time(struct node *self, uint64_t now_ns) {
    struct node_repair *repair = &self->repair;
    if (self->core == NULL || repair->running || now_ns < repair->check_ns) { return; }
    repair->check_ns = now_ns + CHECK_NS;
    if (repair->has_quarantine) {
        if (node_data_repair_is_done(self->core)) { update_files(self); }
        return;
    }
    const char *obstacle = find_obstacle(self);
    if (++repair->checks <= SETTLE_CHECKS && obstacle != NULL) { return; }
    if (repair->is_redundant != (obstacle == NULL)) { update_files(self); }
    if (!repair->is_corrupt) { return; }
    if (obstacle != NULL && obstacle != repair->logged_obstacle) {
        LOG_WARN("store.repair_blocked", LOG_STR("why", obstacle));
    }
    repair->logged_obstacle = obstacle;
    repair->ready_checks = obstacle == NULL && repair->is_redundant ? repair->ready_checks + 1 : 0;
    if (repair->ready_checks > SETTLE_CHECKS) {
        FATAL("the data store is corrupt; start the node again to rebuild it from its peers");
    }
}
