// SPDX-License-Identifier: Apache-2.0
// seglog.h - the store beneath the Raft log: append-only segment files and an in-memory index.
// Invariants: a batch is atomic, and durable once engine_write returns. Recovery drops a torn last
//             batch, and never mistakes corruption for one.
// Ownership:  borrows the directory. engine_close on its engine frees it.
// Thread:     engine_write and seglog_maintain: one thread, the writer. seglog_prepare: one thread,
//             usually another. Everything else: any. It starts no thread.
// See:        storage/seglog/README.md; tests/unit/storage/seglog/seglog_test.c;
//             tests/sim/disk/sim_dir.h
#pragma once

#include "dataplane/base/bytes.h"
#include "storage/engine/engine.h"

// --- The directory interface ---
// The directory that holds a segment log; POSIX and the simulator implement it.
// Invariants: a crash keeps or loses each unsynced sector, and each unsynced change of the
//             directory, independently of the others.
// Ownership:  names and data are borrowed for the call. The caller closes the files that it opens.
// Thread:     any.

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

// --- The log ---

#define SEGLOG_MANIFEST "CURRENT"

enum { SEGLOG_SEGMENT_SIZE = 16 << 20 };  // of a node's log

struct cipher;
struct seglog;

struct seglog_options {
    struct seglog_dir *dir;
    // Segments grow from 1/64 of this size with the amount written. A power of two, at least 4096.
    uint32_t segment_size;
    uint64_t index_size;  // bytes of index at which engine_memtable_percent is 100; not 0
    uint64_t random;      // seeds the salts
    // Optional, and borrowed: encrypts all groups. The caller must have verified that it is the one
    // with which the log was created, because checksums cover only the ciphertext.
    const struct cipher *cipher;
};

// Returns whether the directory holds a segment log rather than a RocksDB store or nothing.
bool seglog_exists(struct seglog_dir *dir);
// Returns whether the name is that of a segment or of an unfinished manifest.
bool seglog_is_own_file(const char *name);
// Atomically creates a log with the ENGINE_LOG records of `source`, which it always closes, or an
// empty log if that is NULL. The directory must hold no log: its segments are deleted, and the last
// step replaces SEGLOG_MANIFEST.
NODISCARD enum status seglog_create(const struct seglog_options *options, struct engine *source);
// STATUS_CORRUPT and STATUS_NOT_SUPPORTED leave the files unchanged. So does
// STATUS_FAILED_PRECONDITION: a cipher for a plain log, or the reverse. err names the file.
NODISCARD enum status seglog_open(const struct seglog_options *options, struct seglog **out_log,
                                  struct err *err);

// The part of engine.h that storage/raftlog and the node need: batches, forward cursors and
// statistics. Keys are in ENGINE_LOG and have 9 bytes (metadata) or 17 (entries). Cursors show the
// latest state instead of a snapshot. A corrupt entry has an empty value, so its key stays known.
// After STATUS_NO_SPACE, the batch may be visible but is not durable. Retry it before any other.
// engine_take_fault returns the key of each record that could not be read.
struct engine *seglog_engine(struct seglog *self);

// Has seglog_maintain repeat the keys and metadata that the active segment has gained, so that a
// bad sector among them cannot fail the next open.
void seglog_request_summary(struct seglog *self);
// Seals the active segment early, so that a bad sector in it cannot fail the next open. Does
// nothing on a nearly full disk. Only the writer may call it.
NODISCARD enum status seglog_seal(struct seglog *self);

// Reports the disk's free space. Near the reserve, the log keeps only small files for reuse.
void seglog_set_space(struct seglog *self, uint64_t free_size, uint64_t reserve_size);

// Runs one step of protecting the active segment or of reclaiming old ones. An error fails all
// later writes, but a full disk only postpones the step.
NODISCARD enum status seglog_maintain(struct seglog *self);
bool seglog_wants_maintain(const struct seglog *self);

// Runs one step of formatting the next segment or of deleting files.
void seglog_prepare(struct seglog *self);
bool seglog_wants_prepare(const struct seglog *self);

// Has those steps replace every present file, so that no removed record remains. Returns a ticket.
// A restart forgets the request.
uint32_t seglog_purge(struct seglog *self);
// Returns whether those files are durably gone. It waits for the disk.
bool seglog_is_purged(struct seglog *self, uint32_t ticket);
