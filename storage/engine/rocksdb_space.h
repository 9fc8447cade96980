// SPDX-License-Identifier: Apache-2.0
// rocksdb_space.h - how a RocksDB store waits for disk space, and releases it.
// See:        docs/internals/protocols/storage.md; tests/unit/storage/engine/rocksdb_io_test.c
#pragma once

#include "storage/engine/ballast.h"

#include <stdatomic.h>
#include <stdint.h>
#include <sys/statvfs.h>
#include <sys/types.h>

// --- Full disks ---
// Decides what happens when one of RocksDB's writes finds the disk full.
// Invariants: while a store waits for space, only its compactions fail for lack of it. So the store
//             keeps accepting batches into its memtables.
// Ownership:  the caller owns the struct. The path and the ballast are borrowed until deinit.
// Thread:     any.

struct rocksdb_io {
    const char *path;
    struct ballast *ballast;  // may be NULL
    atomic_bool waits;        // for space, once the ballast is used up
    atomic_uint reclaiming;   // running compactions whose purpose is to free space
    struct rocksdb_io *next;
};

// Call these before RocksDB opens the directory, and after it has closed it.
void rocksdb_io__init(struct rocksdb_io *self, const char *path, struct ballast *ballast);
void rocksdb_io__deinit(struct rocksdb_io *self);

// RocksDB calls these instead of the C library (deploy/bazel/sys/BUILD).
int rocksdb_io__open(const char *path, int flags, ...);
ssize_t rocksdb_io__write(int fd, const void *data, size_t size);
int rocksdb_io__statvfs(const char *path, struct statvfs *out);

// --- Releasing space ---
// Gives the space of removed tables back to the file system a little at a time.
// Invariants: no file is read, changed or removed here; the end of the process frees all space.
// Ownership:  the caller destroys it, which frees the rest at once.
// Thread:     one of its own after start; until then the caller's.

enum {
    ROCKSDB_SPACE_TABLES_MAX = 256,      // the newest: large compactions read no others
    ROCKSDB_SPACE_FILES_PART = 16,       // of the files that the process may open
    ROCKSDB_SPACE_STEP_SIZE = 32 << 20,  // that a step frees at least
    ROCKSDB_SPACE_STEP_PART = 64,        // of what waits, where that is more
    ROCKSDB_SPACE_FREE_PART = 16,        // of the disk's free space: no more waits after a step
};

struct rocksdb_space;

// Returns NULL when the directory cannot be opened: removals then free their space themselves.
struct rocksdb_space *rocksdb_space__create(const char *directory);
void rocksdb_space__destroy(struct rocksdb_space *self);
// Starts the thread, which takes four steps a second.
void rocksdb_space__start(struct rocksdb_space *self);
// Holds the tables that are new, and frees some that were removed.
void rocksdb_space__step(struct rocksdb_space *self, uint64_t free_size);
