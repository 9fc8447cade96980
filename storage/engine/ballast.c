// SPDX-License-Identifier: Apache-2.0
// The file is opened for each change, so an operator may delete it at any time.
#include "storage/engine/ballast.h"

#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BLOCK_SIZE = 4096, FILL_SIZE = 4 << 20, KEPT_PART = 8, FILE_MODE = 0600 };

struct ballast {
    char path[PATH_MAX];
    pthread_mutex_t mu;  // held while the file and the fields below change
    _Atomic uint64_t size;
    _Atomic uint64_t target;
    atomic_bool is_short;
};

// Also updates `size`. Returns -1 on failure.
static int open_file(struct ballast *self, int flags) {
    struct stat info;
    const int fd = open(self->path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | flags, FILE_MODE);
    self->size = fd >= 0 && fstat(fd, &info) == 0 ? (uint64_t)info.st_size : 0;
    return fd;
}

struct ballast *ballast_create(const char *directory) {
    struct ballast *self = mem_alloc(sizeof(*self));
    if (snprintf(self->path, PATH_MAX, "%s/ballast", directory) >= PATH_MAX) {
        self->path[0] = '\0';
    }
    (void)pthread_mutex_init(&self->mu, NULL);
    const int fd = open_file(self, 0);
    if (fd >= 0) { (void)close(fd); }
    return self;
}

void ballast_destroy(struct ballast *self) {
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

struct ballast_status ballast_status(const struct ballast *self) {
    return (struct ballast_status){self->size, self->target, self->is_short};
}

// Returns 0 or an error number.
static int resize(struct ballast *self, int fd) {
    int error = 0;
    for (uint64_t step = FILL_SIZE; self->size < self->target && step >= BLOCK_SIZE;) {
        const uint64_t size = min_u64(step, self->target - self->size);
        error = posix_fallocate(fd, (off_t)self->size, (off_t)size);
        if (error == 0) {
            self->size += size;
        } else {
            step /= 4;
        }
    }
    if (self->size > self->target && ftruncate(fd, (off_t)self->target) == 0) {
        self->size = self->target;
    }
    return error;
}

void ballast_fill(struct ballast *self, uint64_t target) {
    (void)pthread_mutex_lock(&self->mu);
    self->target = target;
    const int fd = open_file(self, target > 0 ? O_CREAT : 0);
    self->is_short = ballast_is_space_error(fd >= 0 ? resize(self, fd) : errno);
    if (fd >= 0) { (void)close(fd); }
    (void)pthread_mutex_unlock(&self->mu);
}

bool ballast_release(struct ballast *self, uint64_t size) {
    if (self == NULL) { return false; }
    const int error = errno;
    (void)pthread_mutex_lock(&self->mu);
    self->is_short = true;
    const int fd = open_file(self, 0);
    const uint64_t wanted = (size / BLOCK_SIZE + 1) * BLOCK_SIZE;
    const uint64_t left =
        max_u64(self->size - min_u64(self->size, wanted), self->target / KEPT_PART);
    const bool freed = left < self->size && ftruncate(fd, (off_t)left) == 0;
    if (freed) { self->size = left; }
    if (fd >= 0) { (void)close(fd); }
    (void)pthread_mutex_unlock(&self->mu);
    errno = error;
    return freed;
}
