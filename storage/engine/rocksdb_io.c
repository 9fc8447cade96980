// SPDX-License-Identifier: Apache-2.0
// After a failed flush or MANIFEST write, RocksDB refuses all batches; after EDQUOT, permanently.
// Its C API can neither resume a store nor replace the file system, so errors are handled here,
// before RocksDB sees them.
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/rocksdb_space.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define COMPACTION_THREAD "rocksdb:low*"
enum { RETRY_NS = 100000000, NAME_SIZE = 32 };

static pthread_mutex_t stores_mu = PTHREAD_MUTEX_INITIALIZER;
static struct rocksdb_io *stores;  // guarded by stores_mu
static atomic_bool saw_create, saw_write;

void rocksdb_io__init(struct rocksdb_io *self, const char *path, struct ballast *ballast) {
    (void)pthread_mutex_lock(&stores_mu);
    *self = (struct rocksdb_io){.path = path, .ballast = ballast, .next = stores};
    stores = self;
    (void)pthread_mutex_unlock(&stores_mu);
}

void rocksdb_io__deinit(struct rocksdb_io *self) {
    (void)pthread_mutex_lock(&stores_mu);
    struct rocksdb_io **link = &stores;
    while (*link != self) {
        link = &(*link)->next;
    }
    *link = self->next;
    (void)pthread_mutex_unlock(&stores_mu);
}

static bool is_same_file(const char *one, const char *other) {
    struct stat a;
    struct stat b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

// Returns the store that contains the file, or NULL. A store outlives RocksDB's calls for it.
static struct rocksdb_io *store_of(const char *path) {
    char directory[PATH_MAX];
    const char *slash = strrchr(path, '/');
    if (slash == NULL) { return NULL; }
    (void)snprintf(directory, sizeof(directory), "%.*s", (int)(slash - path), path);
    (void)pthread_mutex_lock(&stores_mu);
    struct rocksdb_io *store = stores;
    while (store != NULL && !is_same_file(store->path, directory)) {
        store = store->next;
    }
    (void)pthread_mutex_unlock(&stores_mu);
    return store;
}

static bool is_compaction_thread(void) {
    char name[NAME_SIZE] = "";
    (void)pthread_getname_np(pthread_self(), name, sizeof(name));
    return fnmatch(COMPACTION_THREAD, name, 0) == 0;
}

// RocksDB calls statvfs only after a failure, so the build checks that redirection instead.
bool rocksdb_engine_is_hooked(void) {
    glob_t threads = {0};
    bool is_named = false;
    (void)glob("/proc/self/task/*/comm", 0, NULL, &threads);
    for (size_t i = 0; i < threads.gl_pathc && !is_named; i++) {
        char name[NAME_SIZE] = "";
        const int fd = open(threads.gl_pathv[i], O_RDONLY | O_CLOEXEC);
        if (fd < 0) { continue; }
        is_named = read(fd, name, sizeof(name) - 1) > 0 && fnmatch(COMPACTION_THREAD, name, 0) == 0;
        (void)close(fd);
    }
    globfree(&threads);
    return is_named && saw_create && saw_write;
}

static bool await_space(const struct rocksdb_io *store, const char *path, size_t size) {
    // A compaction that waited would keep the disk full with its own unfinished output.
    if (is_compaction_thread() && fnmatch("*.sst", path, 0) == 0) {
        return store->reclaiming > 0 && ballast_release(store->ballast, size);
    }
    if (ballast_release(store->ballast, size)) { return true; }
    if (!store->waits) { return false; }
    (void)nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    return true;
}

// Returns whether to retry a call that found no space. Otherwise, errno is ENOSPC.
static bool make_space(const char *path, size_t size) {
    const struct rocksdb_io *store = store_of(path);
    const bool retries = store != NULL && await_space(store, path, size);
    errno = ENOSPC;
    return retries;
}

int rocksdb_io__open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if ((flags & O_CREAT) != 0) { saw_create = true; }
    for (;;) {
        const int fd = open(path, flags, mode);
        if (fd >= 0 || !ballast_is_space_error(errno) || !make_space(path, 0)) { return fd; }
    }
}

ssize_t rocksdb_io__write(int fd, const void *data, size_t size) {
    saw_write = true;
    for (;;) {
        const ssize_t written = write(fd, data, size);
        if (written >= 0 || !ballast_is_space_error(errno)) { return written; }
        char link[NAME_SIZE];
        char path[PATH_MAX] = "";
        (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
        (void)!readlink(link, path, sizeof(path) - 1);
        // The info log is expendable, and RocksDB aborts when it is written after an error.
        if (fnmatch("*/LOG", path, 0) == 0) { return (ssize_t)size; }
        // RocksDB continues a short write.
        if (size > BALLAST_WRITE_SIZE_MAX) { size = BALLAST_WRITE_SIZE_MAX; }
        if (!make_space(path, size)) { return -1; }
    }
}

// Once a compaction has failed, RocksDB starts no other without space for a copy of its inputs. It
// asks about one of them. A compaction that drops garbage needs far less, so it may try.
int rocksdb_io__statvfs(const char *path, struct statvfs *out) {
    if (statvfs(path, out) != 0) { return -1; }
    const struct rocksdb_io *store = store_of(path);
    if (store != NULL && store->reclaiming > 0) { out->f_bfree = out->f_bavail = UINT32_MAX; }
    return 0;
}
