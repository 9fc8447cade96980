// SPDX-License-Identifier: Apache-2.0
// The locks are bytes of the file `lock`. A process holds WAITER while it waits for WRITER. That
// tells the follower to yield, and keeps it from taking its turn back too early.
//
// A rename is visible before it is durable. If an auditor copied the new checkpoint and a power cut
// then undid the rename, discarding its records would fork the ledger. So `checkpoint.next` is made
// durable first.
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/mem.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define LOCK         "lock"
#define NEXT_RECORDS LEDGER_RECORDS "/next.tmp"

enum { FUSE_SUPER_MAGIC = 0x65735546 };  // missing from <linux/magic.h> before Linux 5.17
enum lock_byte { FOLLOWER, WRITER, WAITER };

struct directory {
    struct ledger_store store;  // first
    int fd;
    int lock;
};

static int fd_of(const struct ledger_store *store) {
    return ((const struct directory *)store)->fd;
}

// Returns false only if the file is known to be absent.
static bool has(const struct ledger_store *store, const char *path) {
    return faccessat(fd_of(store), path, F_OK, 0) == 0 || errno != ENOENT;
}

// --- Files

static enum status read_file(struct ledger_store *store, const char *path, struct buf *out,
                             struct err *err) {
    return ledger_file_read(fd_of(store), path, out, err);
}

static enum status list_records(struct ledger_store *store, json_t *names, struct err *err) {
    struct dirent **entries = NULL;
    const int count = scandirat(fd_of(store), LEDGER_RECORDS, &entries, NULL, NULL);
    if (count < 0) { return ledger_file_failed(LEDGER_RECORDS, err); }
    for (int i = 0; i < count; i++) {
        (void)json_object_set_new_nocheck(names, entries[i]->d_name, json_false());
        free(entries[i]);  // lint: allow allocation: scandirat uses malloc
    }
    free(entries);  // lint: allow allocation: scandirat uses malloc
    return STATUS_OK;
}

static enum status write_tile(struct ledger_store *store, const char *path, struct slice bytes,
                              struct err *err) {
    char folder[LEDGER_PATH_SIZE];
    for (const char *end = path; (end = strchr(end, '/')) != NULL; end++) {
        (void)snprintf(folder, sizeof(folder), "%.*s", (int)(end - path), path);
        if (!has(store, folder) && mkdirat(fd_of(store), folder, 0755) != 0) {
            return ledger_file_failed(folder, err);
        }
    }
    return ledger_file_write(fd_of(store), path, bytes, 0, err);
}

// Lines that follow a replaced or truncated file would be sealed in the wrong place.
static enum status append(struct ledger_store *store, uint64_t file, size_t offset,
                          struct slice lines, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    struct stat info;
    const enum status st = ledger_file_write(fd_of(store), ledger_records_path(file, path), lines,
                                             LEDGER_FILE_APPEND | LEDGER_FILE_PRIVATE, err);
    if (st != STATUS_OK || (fstatat(fd_of(store), path, &info, 0) == 0 &&
                            (size_t)info.st_size == offset + lines.size)) {
        return st;
    }
    return err_set(err, STATUS_CORRUPT, "%s: another program has changed the file", path);
}

// A minute of a busy keyspace fills thousands of tiles, too many to sync one by one.
static enum status sync_all(struct ledger_store *store, struct err *err) {
    return syncfs(fd_of(store)) == 0 ? STATUS_OK : ledger_file_failed(store->path, err);
}

static enum status commit(struct ledger_store *store, struct slice note, struct err *err) {
    const int dir = fd_of(store);
    const enum status st =
        ledger_file_write(dir, LEDGER_NEXT_CHECKPOINT, note, LEDGER_FILE_SYNC, err);
    if (st == STATUS_OK) { return ledger_file_sync(dir, ".", err); }
    // After a failed sync, the cache may hold text that the disk never gets.
    (void)!ledger_file_write(dir, LEDGER_NEXT_CHECKPOINT, SLICE_EMPTY, 0, NULL);
    return st;
}

static enum status publish(struct ledger_store *store, struct slice note, struct err *err) {
    const int dir = fd_of(store);
    (void)note;
    return renameat(dir, LEDGER_NEXT_CHECKPOINT, dir, LEDGER_CHECKPOINT) == 0
               ? ledger_file_sync(dir, ".", err)
               : ledger_file_failed(LEDGER_CHECKPOINT, err);
}

static enum status replace(struct ledger_store *store, const char *path, struct slice bytes,
                           struct err *err) {
    const int dir = fd_of(store);
    const enum status st =
        ledger_file_write(dir, NEXT_RECORDS, bytes, LEDGER_FILE_PRIVATE | LEDGER_FILE_SYNC, err);
    if (st != STATUS_OK) { return st; }
    return renameat(dir, NEXT_RECORDS, dir, path) == 0 ? ledger_file_sync(dir, LEDGER_RECORDS, err)
                                                       : ledger_file_failed(path, err);
}

static enum status truncate_file(struct ledger_store *store, const char *path, struct slice kept,
                                 struct err *err) {
    const int fd = openat(fd_of(store), path, O_WRONLY | O_CLOEXEC);
    const bool is_cut = fd >= 0 && ftruncate(fd, (off_t)kept.size) == 0;
    const enum status st = is_cut ? STATUS_OK : ledger_file_failed(path, err);
    if (fd >= 0) { (void)close(fd); }
    return st;
}

static enum status remove_file(struct ledger_store *store, const char *path, struct err *err) {
    return unlinkat(fd_of(store), path, 0) == 0 || errno == ENOENT ? STATUS_OK
                                                                   : ledger_file_failed(path, err);
}

static bool is_obsolete(const char *path, uint64_t count) {
    char expected[LEDGER_PATH_SIZE];
    const char *level = strchr(path, '/');
    if (level == NULL) { return false; }
    struct ledger_tile tile = {isdigit((uint8_t)level[1]) ? level[1] - '0' : LEDGER_ENTRIES, 0,
                               LEDGER_TILE_WIDTH};
    const char *at = level + 2;
    for (; *at != '\0' && *at != '.'; at++) {
        if (isdigit((uint8_t)*at)) { tile.index = tile.index * 10 + (uint64_t)(*at - '0'); }
    }
    if (strncmp(at, ".p/", 3) == 0) { tile.width = (uint32_t)strtoul(at + 3, NULL, 10); }
    if (tile.level >= LEDGER_LEVELS || strcmp(ledger_tile_path(tile, expected), path) != 0) {
        return false;
    }
    const struct ledger_tile edge = ledger_tile_edge(tile.level, count);
    return tile.index < edge.index ? tile.width < LEDGER_TILE_WIDTH
                                   : tile.index > edge.index || tile.width > edge.width;
}

static enum status clean_tiles(struct ledger_store *store, const char *folder, uint64_t count,
                               struct err *err) {
    char root[PATH_MAX + LEDGER_PATH_SIZE];
    (void)snprintf(root, sizeof(root), "%s/%s", store->path, folder);
    FTS *walk = fts_open((char *[]){root, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    if (walk == NULL) { return ledger_file_failed(folder, err); }
    enum status st = STATUS_OK;
    for (const FTSENT *it; st == STATUS_OK && (it = fts_read(walk)) != NULL;) {
        const char *name = it->fts_path + strlen(store->path) + 1;
        if (it->fts_info == FTS_DP) {
            (void)unlinkat(fd_of(store), name, AT_REMOVEDIR);  // fails unless it is empty
        } else if (is_obsolete(name, count)) {
            st = remove_file(store, name, err);
        }
    }
    (void)fts_close(walk);
    return st;
}

// --- Taking turns

static bool set_lock(const struct ledger_store *store, int command, enum lock_byte byte,
                     short type) {
    struct flock range = {.l_type = type, .l_start = byte, .l_len = 1};
    return fcntl(((const struct directory *)store)->lock, command, &range) == 0;
}

static enum status acquire(struct ledger_store *store, struct err *err) {
    const bool acquired = set_lock(store, F_OFD_SETLKW, WAITER, F_WRLCK) &&
                          set_lock(store, F_OFD_SETLKW, WRITER, F_WRLCK) &&
                          set_lock(store, F_OFD_SETLK, WAITER, F_UNLCK);
    const enum status st =
        acquired ? remove_file(store, NEXT_RECORDS, err) : ledger_file_failed(LOCK, err);
    return st == STATUS_OK ? sync_all(store, err) : st;
}

static void release(struct ledger_store *store) {
    (void)set_lock(store, F_OFD_SETLK, WRITER, F_UNLCK);
}

// The kernel never takes a lock away.
static enum status confirm(struct ledger_store *store, struct err *err) {
    (void)store, (void)err;
    return STATUS_OK;
}

static bool is_wanted(struct ledger_store *store) {
    struct flock range = {.l_type = F_WRLCK, .l_start = WAITER, .l_len = 1};
    return fcntl(((struct directory *)store)->lock, F_OFD_GETLK, &range) == 0 &&
           range.l_type != F_UNLCK;
}

static enum status claim(struct ledger_store *store, struct err *err) {
    char path[PATH_MAX];
    if (store->is_claimed) { return STATUS_OK; }
    const enum status st =
        realpath(store->path, path) != NULL
            ? ledger_file_write(fd_of(store), LOCK, slice_from_string(path), 0, err)
            : ledger_file_failed(store->path, err);
    store->is_claimed = st == STATUS_OK;
    return st;
}

// --- The store

// An empty `checkpoint.next` distinguishes an unfinished first snapshot from a lost checkpoint.
static enum status create(struct ledger_store *store, struct err *err) {
    if (!has(store, LEDGER_NEXT_CHECKPOINT) &&
        (has(store, LEDGER_RECORDS) || has(store, LEDGER_TILES))) {
        return err_set(err, STATUS_CORRUPT, LEDGER_CHECKPOINT_MISSING);
    }
    enum status st = ledger_file_write(fd_of(store), LEDGER_NEXT_CHECKPOINT, SLICE_EMPTY,
                                       LEDGER_FILE_APPEND, err);
    if (st == STATUS_OK) { st = sync_all(store, err); }
    if (st != STATUS_OK || mkdirat(fd_of(store), LEDGER_RECORDS, 0700) == 0) { return st; }
    return errno == EEXIST ? STATUS_OK : ledger_file_failed(LEDGER_RECORDS, err);
}

static enum status open_to_write(struct directory *self, bool follows, struct err *err) {
    struct ledger_store *store = &self->store;
    struct stat records;
    struct statfs volume;
    char path[PATH_MAX];
    char claimed[PATH_MAX] = "";
    if (!follows && !has(store, LEDGER_CHECKPOINT)) {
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
    if (follows && !set_lock(store, F_OFD_SETLK, FOLLOWER, F_WRLCK)) {
        return errno != EAGAIN ? ledger_file_failed(LOCK, err)
                               : err_set(err, STATUS_FAILED_PRECONDITION,
                                         "another `ledger follow` is writing this directory");
    }
    store->is_claimed = pread(self->lock, claimed, sizeof(claimed) - 1, 0) > 0 &&
                        realpath(store->path, path) != NULL && strcmp(path, claimed) == 0;
    return has(store, LEDGER_CHECKPOINT) ? STATUS_OK : create(store, err);
}

static void close_directory(struct ledger_store *store) {
    struct directory *self = (struct directory *)store;
    if (self->lock >= 0) { (void)close(self->lock); }
    if (self->fd >= 0) { (void)close(self->fd); }
    mem_free(self);
}

enum status ledger_dir_open(const char *path, enum ledger_role role, struct ledger_store **out,
                            struct err *err) {
    struct directory *self = mem_alloc(sizeof(*self));
    self->store = (struct ledger_store){.read = read_file,
                                        .list_records = list_records,
                                        .acquire = acquire,
                                        .release = release,
                                        .confirm = confirm,
                                        .is_wanted = is_wanted,
                                        .claim = claim,
                                        .write_tile = write_tile,
                                        .append = append,
                                        .sync = sync_all,
                                        .commit = commit,
                                        .publish = publish,
                                        .replace = replace,
                                        .truncate = truncate_file,
                                        .discard = remove_file,
                                        .clean_tiles = clean_tiles,
                                        .close = close_directory,
                                        .append_size_max = LEDGER_FILE_SIZE};
    (void)snprintf(self->store.path, sizeof(self->store.path), "%s", path);
    self->fd = self->lock = -1;
    *out = &self->store;
    if (role != LEDGER_FOLLOWER || mkdir(path, 0755) == 0 || errno == EEXIST) {
        self->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    if (self->fd < 0) { return ledger_file_failed(path, err); }
    return role == LEDGER_AUDITOR ? STATUS_OK : open_to_write(self, role == LEDGER_FOLLOWER, err);
}
