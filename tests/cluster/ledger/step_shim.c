// SPDX-License-Identifier: Apache-2.0
// Preloaded into a command, it pauses before each call that changes or syncs a file. It sends
// "CALL INODE" to the socket STEP_SHIM_FD, and waits for a byte from crash_states.py.
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void step(const char *call, int fd) {
    struct stat status = {0};
    if (fstat(fd, &status) == 0 && !S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) { return; }
    const char *number = getenv("STEP_SHIM_FD");
    if (number == NULL) { abort(); }
    const int driver = (int)strtol(number, NULL, 10);
    char text[64];
    const int size = snprintf(text, sizeof(text), "%s %ju", call, (uintmax_t)status.st_ino);
    if (send(driver, text, (size_t)size, 0) != size || recv(driver, text, 1, 0) != 1) { abort(); }
}

ssize_t write(int fd, const void *buf, size_t n) {
    step("write", fd);
    return syscall(SYS_write, fd, buf, n);
}

int ftruncate(int fd, off_t length) {
    step("truncate", fd);
    return (int)syscall(SYS_ftruncate, fd, length);
}

int fsync(int fd) {
    step("fsync", fd);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes) {
    return fsync(fildes);
}

int syncfs(int fd) {
    step("syncfs", fd);
    return (int)syscall(SYS_syncfs, fd);
}

int renameat(int oldfd, const char *old, int newfd, const char *new) {
    step("rename", -1);
    return renameat2(oldfd, old, newfd, new, 0);
}

int rename(const char *old, const char *new) {
    return renameat(AT_FDCWD, old, AT_FDCWD, new);
}

int unlinkat(int fd, const char *name, int flag) {
    step("unlink", -1);
    return (int)syscall(SYS_unlinkat, fd, name, flag);
}

int unlink(const char *name) {
    return unlinkat(AT_FDCWD, name, 0);
}
