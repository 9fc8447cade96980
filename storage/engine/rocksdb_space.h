// SPDX-License-Identifier: Apache-2.0
// rocksdb_space.h - gives the space of removed tables back to the file system a little at a time.
// Invariants: no file is read, changed or removed here; the end of the process frees all space.
// Ownership:  the caller destroys it, which frees the rest at once.
// Thread:     one of its own after start; until then the caller's.
// See:        docs/internals/protocols/storage.md
#pragma once

#include <stdint.h>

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
