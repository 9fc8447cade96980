// SPDX-License-Identifier: Apache-2.0
// Buffered I/O: followers that catch up read recent entries from the page cache.
#include "storage/seglog/seglog_posix.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { FILE_MODE = 0640, READAHEAD_SIZE = 128 << 10 };

struct posix_dir {
    struct seglog_dir base;
    char *path;
    struct ballast *ballast;  // may be NULL
    _Atomic uint64_t syncs;
    _Atomic uint64_t written_size;
};

static const char *path_of(const struct seglog_dir *dir) {
    return ((const struct posix_dir *)dir)->path;
}

static const char *join(const struct seglog_dir *dir, const char *name, char out[PATH_MAX]) {
    if (snprintf(out, PATH_MAX, "%s/%s", path_of(dir), name) >= PATH_MAX) { out[0] = '\0'; }
    return out;
}

static enum status last_error(void) {
    return ballast_is_space_error(errno) ? STATUS_NO_SPACE : STATUS_IO;
}

// Returns whether to retry the call that has just failed.
static bool make_space(struct seglog_dir *dir, size_t size) {
    return ballast_is_space_error(errno) &&
           ballast_release(((struct posix_dir *)dir)->ballast, size);
}

static enum status dir_open(struct seglog_dir *dir, const char *name, int *out_file,
                            uint64_t *out_size) {
    char path[PATH_MAX];
    struct stat info;
    const int file = open(join(dir, name, path), O_RDWR | O_CLOEXEC);
    if (file < 0) { return errno == ENOENT ? STATUS_NOT_FOUND : STATUS_IO; }
    if (fstat(file, &info) != 0) {
        (void)close(file);
        return STATUS_IO;
    }
    // Recovery reads shard by shard, which would be random I/O. The kernel caps each request.
    for (off_t offset = 0; offset < info.st_size; offset += READAHEAD_SIZE) {
        (void)posix_fadvise(file, offset, READAHEAD_SIZE, POSIX_FADV_WILLNEED);
    }
    *out_file = file;
    *out_size = (uint64_t)info.st_size;
    return STATUS_OK;
}

static enum status dir_create(struct seglog_dir *dir, const char *name, int *out_file) {
    char path[PATH_MAX];
    int file = -1;
    do {
        file = open(join(dir, name, path), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    } while (file < 0 && make_space(dir, 0));
    if (file < 0) { return last_error(); }
    *out_file = file;
    return STATUS_OK;
}

static void dir_close(struct seglog_dir *dir, int file) {
    (void)dir;
    (void)close(file);
}

static enum status dir_read(struct seglog_dir *dir, int file, uint64_t offset, size_t size,
                            uint8_t *out) {
    (void)dir;
    for (size_t done = 0; done < size;) {
        const ssize_t n = pread(file, out + done, size - done, (off_t)(offset + done));
        if (n < 0 && errno == EINTR) { continue; }
        if (n <= 0) { return n == 0 ? STATUS_CORRUPT : STATUS_IO; }
        done += (size_t)n;
    }
    return STATUS_OK;
}

static enum status dir_write(struct seglog_dir *dir, int file, uint64_t offset, struct slice data) {
    ((struct posix_dir *)dir)->written_size += data.size;
    for (size_t done = 0, size_max = data.size; done < data.size;) {
        const size_t size = min_u64(data.size - done, size_max);
        const ssize_t n = pwrite(file, data.data + done, size, (off_t)(offset + done));
        if (n < 0 && errno == EINTR) { continue; }
        if (n < 0 && make_space(dir, min_u64(size, BALLAST_WRITE_SIZE_MAX))) {
            size_max = BALLAST_WRITE_SIZE_MAX;
            continue;
        }
        if (n <= 0) { return last_error(); }
        done += (size_t)n;
    }
    return STATUS_OK;
}

static void dir_sync(struct seglog_dir *dir, int file) {
    if (fdatasync(file) != 0) {
        FATAL("a synced write to %s failed: %s", path_of(dir), strerror(errno));
    }
    ((struct posix_dir *)dir)->syncs++;
}

static void dir_evict(struct seglog_dir *dir, int file) {
    (void)dir;
    (void)posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
}

static enum status dir_rename(struct seglog_dir *dir, const char *from, const char *to) {
    char source[PATH_MAX];
    char target[PATH_MAX];
    while (rename(join(dir, from, source), join(dir, to, target)) != 0) {
        if (!make_space(dir, 0)) { return last_error(); }
    }
    return STATUS_OK;
}

static void dir_remove(struct seglog_dir *dir, const char *name) {
    char path[PATH_MAX];
    (void)unlink(join(dir, name, path));
}

static void dir_sync_names(struct seglog_dir *dir) {
    const int file = open(path_of(dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (file < 0 || fsync(file) != 0) {
        FATAL("cannot sync the store in %s: %s", path_of(dir), strerror(errno));
    }
    (void)close(file);
    ((struct posix_dir *)dir)->syncs++;
}

static enum status dir_list(struct seglog_dir *dir,
                            enum status (*visit)(void *ctx, const char *name), void *ctx) {
    DIR *stream = opendir(path_of(dir));
    if (stream == NULL) { return STATUS_IO; }
    enum status st = STATUS_OK;
    while (st == STATUS_OK) {
        errno = 0;
        const struct dirent *entry = readdir(stream);
        if (entry == NULL && errno == 0) { break; }
        st = entry != NULL ? visit(ctx, entry->d_name) : STATUS_IO;
    }
    (void)closedir(stream);
    return st;
}

static uint64_t dir_free_size(struct seglog_dir *dir) {
    struct statvfs fs;
    return statvfs(path_of(dir), &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0;
}

struct seglog_dir *seglog_posix_create(const char *path) {
    struct posix_dir *self = mem_alloc(sizeof(*self));
    self->path = mem_strdup(path);
    self->base = (struct seglog_dir){
        .open = dir_open,
        .create = dir_create,
        .close = dir_close,
        .read = dir_read,
        .write = dir_write,
        .sync = dir_sync,
        .evict = dir_evict,
        .rename = dir_rename,
        .remove = dir_remove,
        .sync_names = dir_sync_names,
        .list = dir_list,
        .free_size = dir_free_size,
    };
    return &self->base;
}

void seglog_posix_set_ballast(struct seglog_dir *dir, struct ballast *ballast) {
    ((struct posix_dir *)dir)->ballast = ballast;
}

uint64_t seglog_posix_syncs(const struct seglog_dir *dir) {
    return ((const struct posix_dir *)dir)->syncs;
}

uint64_t seglog_posix_written_size(const struct seglog_dir *dir) {
    return ((const struct posix_dir *)dir)->written_size;
}

void seglog_posix_destroy(struct seglog_dir *dir) {
    if (dir == NULL) { return; }
    mem_free(((struct posix_dir *)dir)->path);
    mem_free(dir);
}
