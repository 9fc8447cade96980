// SPDX-License-Identifier: Apache-2.0
// ballast.h - a file that holds disk space for the store in its directory.
// Invariants: it shrinks only by about what a failed write needs, so another program that is
//             filling the disk has little to take.
// Ownership:  the caller destroys it after closing the store. The file stays.
// Thread:     any. ballast_status never waits for the disk.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/storage/engine/rocksdb_io_test.c
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

// A write that found the disk full continues in pieces of this size, because another program may
// take the released space first.
enum { BALLAST_WRITE_SIZE_MAX = 32 << 10 };

struct ballast;

struct ballast_status {
    uint64_t size;
    uint64_t target;  // 0 before the first ballast_fill
    // A write ran out of space, and the file has not been refilled since. Unlike statvfs, this also
    // reveals an exhausted quota.
    bool is_short;
};

// Changes nothing in the directory, which need not exist yet.
struct ballast *ballast_create(const char *directory);
void ballast_destroy(struct ballast *self);
struct ballast_status ballast_status(const struct ballast *self);

// Resizes the file to `target` bytes, or to as many as fit.
void ballast_fill(struct ballast *self, uint64_t target);
// Frees space for a write of `size` bytes, and returns whether it freed any. An eighth of the
// target is kept for the next start. Preserves errno. NULL is allowed.
bool ballast_release(struct ballast *self, uint64_t size);

static inline bool ballast_is_space_error(int error) {
    return error == ENOSPC || error == EDQUOT;
}
