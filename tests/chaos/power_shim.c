// SPDX-License-Identifier: Apache-2.0
// Preloaded into a node, it records how to undo each write below POWER_SHIM_DATA until the file is
// synced. The journals are in POWER_SHIM_JOURNALS, named by inode; power_cut.py applies them.
//   record: u64 file size before | u64 offset | u64 count | the overwritten bytes
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { LINK_SIZE = 32, CHUNK_SIZE = 16384 };

static bool is_data(const char *path) {
    const char *data = getenv("POWER_SHIM_DATA");
    return data != NULL && strncmp(path, data, strlen(data)) == 0;
}

// Also returns the file's status, and a path that reopens it.
static bool is_tracked(int fd, struct stat *status, char link[LINK_SIZE]) {
    if (fstat(fd, status) != 0 || !S_ISREG(status->st_mode) || status->st_nlink == 0) {
        return false;
    }
    char path[PATH_MAX] = "";
    (void)snprintf(link, LINK_SIZE, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 1) > 0 && is_data(path);
}

static const char *journal_path(const struct stat *status, char out[PATH_MAX]) {
    (void)snprintf(out, PATH_MAX, "%s/%ju", getenv("POWER_SHIM_JOURNALS"),
                   (uintmax_t)status->st_ino);
    return out;
}

static void drop_journal(const struct stat *status) {
    char path[PATH_MAX];
    (void)unlinkat(AT_FDCWD, journal_path(status, path), 0);
}

// A negative offset stands for the file position.
static void record(int fd, off_t offset, size_t size) {
    struct stat status;
    char link[LINK_SIZE];
    char path[PATH_MAX];
    if (!is_tracked(fd, &status, link)) { return; }
    if (offset < 0) { offset = lseek(fd, 0, SEEK_CUR); }
    if ((fcntl(fd, F_GETFL) & O_APPEND) != 0) { offset = status.st_size; }
    const int journal =
        open(journal_path(&status, path), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    const int source = open(link, O_RDONLY | O_CLOEXEC);
    ssize_t count = 0;
    do {
        char old[CHUNK_SIZE];
        count = pread(source, old, size < sizeof(old) ? size : sizeof(old), offset);
        uint64_t header[] = {(uint64_t)status.st_size, (uint64_t)offset, (uint64_t)count};
        const struct iovec parts[] = {{header, sizeof(header)}, {old, (size_t)count}};
        if (count < 0 || writev(journal, parts, 2) != (ssize_t)sizeof(header) + count) { abort(); }
        offset += count;
        size -= (size_t)count;
    } while (count > 0 && size > 0);
    (void)close(source);
    (void)close(journal);
}

ssize_t write(int fd, const void *buf, size_t n) {
    record(fd, -1, n);
    return syscall(SYS_write, fd, buf, n);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset) {
    record(fd, offset, n);
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}

ssize_t pwrite64(int fd, const void *buf, size_t n, off64_t offset) {
    return pwrite(fd, buf, n, offset);
}

// The next function may be that of sync_shim.c.
static int sync_with(const char *name, int fd) {
    int (*next)(int) = NULL;
    *(void **)&next = dlsym(RTLD_NEXT, name);
    const int result = next(fd);
    struct stat status;
    char link[LINK_SIZE];
    if (result == 0 && is_tracked(fd, &status, link)) { drop_journal(&status); }
    return result;
}

int fsync(int fd) {
    return sync_with("fsync", fd);
}

int fdatasync(int fildes) {
    return sync_with("fdatasync", fildes);
}

// Another file may get the inode.
int unlink(const char *name) {
    struct stat status;
    if (is_data(name) && stat(name, &status) == 0) { drop_journal(&status); }
    return unlinkat(AT_FDCWD, name, 0);
}
