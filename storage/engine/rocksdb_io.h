// SPDX-License-Identifier: Apache-2.0
// rocksdb_io.h - decides what happens when one of RocksDB's writes finds the disk full.
// Invariants: while a store waits for space, only its compactions fail for lack of it. So the store
//             keeps accepting batches into its memtables.
// Ownership:  the caller owns the struct. The path and the ballast are borrowed until deinit.
// Thread:     any.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/storage/engine/rocksdb_io_test.c
#pragma once

#include "storage/engine/ballast.h"

#include <stdatomic.h>
#include <sys/statvfs.h>
#include <sys/types.h>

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
