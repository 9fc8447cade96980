// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

enum { CHUNK_SIZE = 64 << 10, SHOWN_PATH_SIZE_MAX = 120 };

enum status ledger_file_failed(const char *path, struct err *err) {
    const enum status st = errno == ENOENT ? STATUS_NOT_FOUND : STATUS_IO;
    return ledger_file_blame(path, err_set(err, st, "%s", strerrordesc_np(errno)), err);
}

enum status ledger_file_blame(const char *path, enum status st, struct err *err) {
    const size_t size = strlen(path);
    const size_t cut = size > SHOWN_PATH_SIZE_MAX ? size - SHOWN_PATH_SIZE_MAX : 0;
    if (st != STATUS_OK) { err_wrap(err, "%s%s", cut > 0 ? "..." : "", path + cut); }
    return st;
}

enum status ledger_file_read(int dir, const char *path, struct buf *out, struct err *err) {
    const int fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return ledger_file_failed(path, err); }
    uint8_t chunk[CHUNK_SIZE];
    enum status st = STATUS_OK;
    buf_reset(out);
    for (ssize_t size; st == STATUS_OK && (size = read(fd, chunk, sizeof(chunk))) != 0;) {
        if (size < 0) {
            st = ledger_file_failed(path, err);
        } else if (buf_append(out, slice_make(chunk, (size_t)size)) != STATUS_OK) {
            st =
                ledger_file_blame(path, err_set(err, STATUS_CORRUPT, "the file is too large"), err);
        }
    }
    (void)close(fd);
    return st;
}

enum status ledger_file_write(int dir, const char *path, struct slice bytes, uint32_t flags,
                              struct err *err) {
    const int how = (flags & LEDGER_FILE_APPEND) != 0 ? O_APPEND
                    : (flags & LEDGER_FILE_NEW) != 0  ? O_EXCL
                                                      : O_TRUNC;
    const int fd = openat(dir, path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | how,
                          (flags & LEDGER_FILE_PRIVATE) != 0 ? 0600 : 0644);
    if (fd < 0) { return ledger_file_failed(path, err); }
    for (ssize_t size; bytes.size > 0 && (size = write(fd, bytes.data, bytes.size)) > 0;) {
        bytes = slice_make(bytes.data + size, bytes.size - (size_t)size);
    }
    const bool written = bytes.size == 0 && ((flags & LEDGER_FILE_SYNC) == 0 || fsync(fd) == 0);
    const enum status st = written ? STATUS_OK : ledger_file_failed(path, err);
    if (!written && how == O_EXCL) { (void)unlinkat(dir, path, 0); }
    return close(fd) == 0 || !written ? st : ledger_file_failed(path, err);
}

enum status ledger_file_sync(int dir, const char *path, struct err *err) {
    const int fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    const enum status st = fd >= 0 && fsync(fd) == 0 ? STATUS_OK : ledger_file_failed(path, err);
    if (fd >= 0) { (void)close(fd); }
    return st;
}
