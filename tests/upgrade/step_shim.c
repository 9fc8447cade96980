// SPDX-License-Identifier: Apache-2.0
// Preloaded into `lightconed migrate`. It counts the calls that change or sync files. The process
// is killed before call number STEP_SHIM_KILL_AT, and calls from STEP_SHIM_FULL_FROM on fail with
// ENOSPC.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_long steps;

static bool has_reached(const char *variable, long step) {
    const char *limit = getenv(variable);
    return limit != NULL && step >= strtol(limit, NULL, 10);
}

// Returns false if the call must fail.
static bool take_step(void) {
    const long step = ++steps;
    if (has_reached("STEP_SHIM_KILL_AT", step)) { (void)raise(SIGKILL); }
    if (!has_reached("STEP_SHIM_FULL_FROM", step)) { return true; }
    errno = ENOSPC;
    return false;
}

ssize_t write(int fd, const void *buf, size_t n) {
    return fd <= STDERR_FILENO || take_step() ? syscall(SYS_write, fd, buf, n) : -1;
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset) {
    return take_step() ? syscall(SYS_pwrite64, fd, buf, n, offset) : -1;
}

int fsync(int fd) {
    return take_step() ? (int)syscall(SYS_fsync, fd) : -1;
}

int fdatasync(int fildes) {
    return take_step() ? (int)syscall(SYS_fdatasync, fildes) : -1;
}

int renameat(int oldfd, const char *old, int newfd, const char *new) {
    return take_step() ? (int)syscall(SYS_renameat2, oldfd, old, newfd, new, 0) : -1;
}

int rename(const char *old, const char *new) {
    return renameat(AT_FDCWD, old, AT_FDCWD, new);
}

int unlink(const char *name) {
    return take_step() ? (int)syscall(SYS_unlinkat, AT_FDCWD, name, 0) : -1;
}
