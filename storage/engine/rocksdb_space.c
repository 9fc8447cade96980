// SPDX-License-Identifier: Apache-2.0
// RocksDB removes the inputs of a compaction all at once, also on the thread of a flush. Freeing
// gigabytes takes seconds, in which the next flush waits and the disk is slow to sync the log.
//
// A file keeps its space while a descriptor names it. So we hold one for each of the newest tables:
// RocksDB's removal then only takes the name away, and our thread frees the space by closing.
#include "storage/engine/rocksdb_space.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"
#include "dataplane/loop/thread.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { PAUSE_NS = 250000000, NAME_SIZE = 32 };

struct table {
    uint64_t number;
    int fd;
    bool removed;
    uint64_t size;  // once it is removed
};

struct rocksdb_space {
    DIR *directory;
    struct timespec listed;  // the directory's time of change at the last listing
    uint64_t newest;         // the largest number of a table so far
    struct table tables[ROCKSDB_SPACE_TABLES_MAX];
    uint32_t count;
    bool running;
    pthread_t thread;
    sem_t stop;
};

static void release(struct rocksdb_space *self, uint32_t place) {
    (void)close(self->tables[place].fd);
    self->tables[place] = self->tables[--self->count];
}

// --- Holding new tables ---

static uint32_t count_max(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) { return 0; }
    const rlim_t part = limit.rlim_cur / ROCKSDB_SPACE_FILES_PART;
    return part < ROCKSDB_SPACE_TABLES_MAX ? (uint32_t)part : ROCKSDB_SPACE_TABLES_MAX;
}

// Releases the oldest table for one of that number; false when none is older.
static bool displace(struct rocksdb_space *self, uint64_t number) {
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < self->count; i++) {
        if (self->tables[i].number < self->tables[oldest].number) { oldest = i; }
    }
    if (self->count == 0 || self->tables[oldest].number > number) { return false; }
    release(self, oldest);
    return true;
}

// A table that is missed here is freed by its removal, as the older ones are.
static void hold_new(struct rocksdb_space *self) {
    struct stat now;
    if (fstat(dirfd(self->directory), &now) != 0) { return; }
    if (now.st_mtim.tv_sec == self->listed.tv_sec && now.st_mtim.tv_nsec == self->listed.tv_nsec) {
        return;
    }
    self->listed = now.st_mtim;
    const uint64_t known = self->newest;
    const uint32_t most = count_max();
    rewinddir(self->directory);
    for (const struct dirent *entry = NULL; (entry = readdir(self->directory)) != NULL;) {
        char *rest = NULL;
        const uint64_t number = strtoull(entry->d_name, &rest, 10);
        if (number <= known || strcmp(rest, ".sst") != 0) { continue; }
        if (number > self->newest) { self->newest = number; }
        if (self->count >= most && !displace(self, number)) { continue; }
        const int fd = openat(dirfd(self->directory), entry->d_name, O_PATH | O_CLOEXEC);
        if (fd >= 0) { self->tables[self->count++] = (struct table){.number = number, .fd = fd}; }
    }
}

// --- Freeing removed ones ---

// Returns the size of all that were removed. It asks by name: some file systems keep a link to a
// file that is open.
static uint64_t find_removed(struct rocksdb_space *self) {
    uint64_t waiting = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct table *table = &self->tables[i];
        char name[NAME_SIZE];
        struct stat file;
        (void)snprintf(name, sizeof(name), "%06" PRIu64 ".sst", table->number);
        table->removed = fstatat(dirfd(self->directory), name, &file, 0) != 0;
        table->size = table->removed && fstat(table->fd, &file) == 0 ? (uint64_t)file.st_size : 0;
        waiting += table->size;
    }
    return waiting;
}

void rocksdb_space__step(struct rocksdb_space *self, uint64_t free_size) {
    hold_new(self);
    const uint64_t waiting = find_removed(self);
    uint64_t freed = 0;
    for (uint32_t i = self->count; i-- > 0;) {
        if (freed >= ROCKSDB_SPACE_STEP_SIZE && freed >= waiting / ROCKSDB_SPACE_STEP_PART &&
            waiting - freed <= free_size / ROCKSDB_SPACE_FREE_PART) {
            break;
        }
        if (!self->tables[i].removed) { continue; }
        freed += self->tables[i].size;
        release(self, i);
    }
}

// --- The thread ---

// Waits for the next step; false when the thread has to end.
static bool rest(struct rocksdb_space *self) {
    const struct timespec until = system_time_after(PAUSE_NS);
    return sem_clockwait(&self->stop, CLOCK_MONOTONIC, &until) != 0;
}

static void *run(void *arg) {
    struct rocksdb_space *self = arg;
    (void)pthread_setname_np(pthread_self(), "space");
    thread_stands_back(THREAD_A_HALF);
    while (rest(self)) {
        struct statvfs disk;
        const bool known = fstatvfs(dirfd(self->directory), &disk) == 0;
        rocksdb_space__step(self, known ? (uint64_t)disk.f_bavail * disk.f_frsize : 0);
    }
    return NULL;
}

struct rocksdb_space *rocksdb_space__create(const char *directory) {
    DIR *opened = opendir(directory);
    if (opened == NULL) { return NULL; }
    struct rocksdb_space *self = mem_alloc(sizeof(*self));
    self->directory = opened;
    (void)sem_init(&self->stop, 0, 0);
    return self;
}

void rocksdb_space__start(struct rocksdb_space *self) {
    self->running = pthread_create(&self->thread, NULL, run, self) == 0;
    if (!self->running) { FATAL("cannot start a thread"); }
}

void rocksdb_space__destroy(struct rocksdb_space *self) {
    if (self == NULL) { return; }
    if (self->running) {
        (void)sem_post(&self->stop);
        (void)pthread_join(self->thread, NULL);
    }
    while (self->count > 0) {
        release(self, 0);
    }
    (void)sem_destroy(&self->stop);
    (void)closedir(self->directory);
    mem_free(self);
}
