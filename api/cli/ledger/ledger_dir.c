// SPDX-License-Identifier: Apache-2.0
// The locks are bytes of the file `lock`. A process holds WAITER while it waits for WRITER. That
// tells the follower to yield, and keeps it from taking its turn back too early.
#include "api/cli/ledger/ledger.h"

#include <errno.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define LOCK "lock"

enum role { FOLLOWER, WRITER, WAITER };

static bool set_lock(const struct ledger_dir *self, int command, enum role role, short type) {
    struct flock range = {.l_type = type, .l_start = role, .l_len = 1};
    return fcntl(self->lock, command, &range) == 0;
}

bool ledger_dir_has(const struct ledger_dir *self, const char *path) {
    return faccessat(self->fd, path, F_OK, 0) == 0 || errno != ENOENT;
}

// An empty `checkpoint.next` tells an unfinished first snapshot from a lost checkpoint.
static enum status create(const struct ledger_dir *self, struct err *err) {
    if (!ledger_dir_has(self, LEDGER_NEXT_CHECKPOINT) &&
        (ledger_dir_has(self, LEDGER_RECORDS) || ledger_dir_has(self, "tile"))) {
        return err_set(err, STATUS_CORRUPT,
                       LEDGER_CHECKPOINT ": the file is missing; restore the latest copy of it");
    }
    enum status st =
        ledger_file_write(self->fd, LEDGER_NEXT_CHECKPOINT, SLICE_EMPTY, LEDGER_FILE_APPEND, err);
    if (st == STATUS_OK) { st = ledger_dir_sync(self, err); }
    if (st != STATUS_OK || mkdirat(self->fd, LEDGER_RECORDS, 0700) == 0) { return st; }
    return errno == EEXIST ? STATUS_OK : ledger_file_failed(LEDGER_RECORDS, err);
}

enum status ledger_dir_open(struct ledger_dir *self, const char *path, bool follows,
                            struct err *err) {
    struct stat records;
    struct statfs volume;
    *self = (struct ledger_dir){path, -1, -1};
    if (!follows || mkdir(path, 0755) == 0 || errno == EEXIST) {
        self->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    if (self->fd < 0) { return ledger_file_failed(path, err); }
    if (!follows && !ledger_dir_has(self, LEDGER_CHECKPOINT)) {
        return ledger_file_failed(LEDGER_CHECKPOINT, err);
    }
    if (fstatfs(self->fd, &volume) == 0 && volume.f_type == FUSE_SUPER_MAGIC) {
        return err_set(err, STATUS_NOT_SUPPORTED,
                       "a FUSE mount may ignore syncs: keep the ledger on a local file system,"
                       " and copy it from there");
    }
    // The owner could not read the files that root leaves behind.
    if (fstatat(self->fd, LEDGER_RECORDS, &records, 0) == 0 && records.st_uid != geteuid()) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the ledger belongs to user %u: run the command as that user",
                       records.st_uid);
    }
    self->lock = openat(self->fd, LOCK, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (self->lock < 0) { return ledger_file_failed(LOCK, err); }
    if (follows && !set_lock(self, F_OFD_SETLK, FOLLOWER, F_WRLCK)) {
        return errno != EAGAIN ? ledger_file_failed(LOCK, err)
                               : err_set(err, STATUS_FAILED_PRECONDITION,
                                         "another `ledger follow` is writing this directory");
    }
    return ledger_dir_has(self, LEDGER_CHECKPOINT) ? STATUS_OK : create(self, err);
}

void ledger_dir_close(struct ledger_dir *self) {
    if (self->lock >= 0) { (void)close(self->lock); }
    if (self->fd >= 0) { (void)close(self->fd); }
}

bool ledger_dir_is_claimed(const struct ledger_dir *self) {
    char path[PATH_MAX];
    char claimed[PATH_MAX] = "";
    return pread(self->lock, claimed, sizeof(claimed) - 1, 0) > 0 &&
           realpath(self->path, path) != NULL && strcmp(path, claimed) == 0;
}

enum status ledger_dir_claim(const struct ledger_dir *self, struct err *err) {
    char path[PATH_MAX];
    if (ledger_dir_is_claimed(self)) { return STATUS_OK; }
    return realpath(self->path, path) != NULL
               ? ledger_file_write(self->fd, LOCK, slice_from_string(path), 0, err)
               : ledger_file_failed(self->path, err);
}

// A minute of a busy keyspace fills thousands of tiles, too many to sync one by one.
enum status ledger_dir_sync(const struct ledger_dir *self, struct err *err) {
    return syncfs(self->fd) == 0 ? STATUS_OK : ledger_file_failed(self->path, err);
}

enum status ledger_dir_acquire(const struct ledger_dir *self, struct err *err) {
    const bool acquired = set_lock(self, F_OFD_SETLKW, WAITER, F_WRLCK) &&
                          set_lock(self, F_OFD_SETLKW, WRITER, F_WRLCK) &&
                          set_lock(self, F_OFD_SETLK, WAITER, F_UNLCK);
    return acquired ? STATUS_OK : ledger_file_failed(LOCK, err);
}

void ledger_dir_release(const struct ledger_dir *self) {
    (void)set_lock(self, F_OFD_SETLK, WRITER, F_UNLCK);
}

bool ledger_dir_is_wanted(const struct ledger_dir *self) {
    struct flock range = {.l_type = F_WRLCK, .l_start = WAITER, .l_len = 1};
    return fcntl(self->lock, F_OFD_GETLK, &range) == 0 && range.l_type != F_UNLCK;
}
