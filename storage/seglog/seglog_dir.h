// SPDX-License-Identifier: Apache-2.0
// seglog_dir.h - the directory that holds a segment log; POSIX and the simulator implement it.
// Invariants: a crash keeps or loses each unsynced sector, and each unsynced change of the
//             directory, independently of the others.
// Ownership:  names and data are borrowed for the call. The caller closes the files that it opens.
// Thread:     any.
// See:        storage/seglog/README.md; tests/sim/disk/sim_dir.h
#pragma once

#include "dataplane/base/bytes.h"

enum { SEGLOG_SECTOR_SIZE = 512 };

// Errors are STATUS_IO and STATUS_NO_SPACE, unless noted. A failed sync does not return.
struct seglog_dir {
    // STATUS_NOT_FOUND if there is no such file.
    enum status (*open)(struct seglog_dir *self, const char *name, int *out_file,
                        uint64_t *out_size);
    // Creates an empty file, replacing any of that name.
    enum status (*create)(struct seglog_dir *self, const char *name, int *out_file);
    void (*close)(struct seglog_dir *self, int file);
    // STATUS_CORRUPT if the file is too short.
    enum status (*read)(struct seglog_dir *self, int file, uint64_t offset, size_t size,
                        uint8_t *out);
    enum status (*write)(struct seglog_dir *self, int file, uint64_t offset, struct slice data);
    void (*sync)(struct seglog_dir *self, int file);
    // Hints that the file's present contents will not be read.
    void (*evict)(struct seglog_dir *self, int file);
    enum status (*rename)(struct seglog_dir *self, const char *from, const char *to);
    // Best effort.
    void (*remove)(struct seglog_dir *self, const char *name);
    void (*sync_names)(struct seglog_dir *self);
    // Stops at the first error of `visit`, which may remove the file that it is given.
    enum status (*list)(struct seglog_dir *self, enum status (*visit)(void *ctx, const char *name),
                        void *ctx);
    uint64_t (*free_size)(struct seglog_dir *self);
};
