// SPDX-License-Identifier: Apache-2.0
// rocksdb_engine.h - opens a RocksDB store behind engine.h, tuned for its use.
// Invariants: checksums are verified on every read; a failed sync stops the process; the store is
//             locked against a second process; a directory that holds anything but a Lightcone
//             store of the same use is refused.
// Ownership:  the caller closes the engine; paths and options are borrowed for the call.
// Thread:     see engine.h.
// See:        storage/engine/README.md; tests/unit/storage/engine/rocksdb_engine_test.c
#pragma once

#include "storage/engine/ballast.h"
#include "storage/engine/engine.h"

struct cipher;

enum rocksdb_engine_use {
    ROCKSDB_ENGINE_LOG,   // WAL on, every group synced, sequential keys, short-lived entries
    ROCKSDB_ENGINE_DATA,  // WAL off, prefix bloom on the user key; a sync write is a write + flush
    ROCKSDB_ENGINE_USE_COUNT
};

struct rocksdb_engine_options {
    enum rocksdb_engine_use use;
    const char *path;            // its parent must exist
    bool create_if_missing;      // the directory too
    uint64_t cache_size;         // block cache bytes; 0 = 8 MiB
    uint64_t write_buffer_size;  // bytes of one memtable; 0 = 64 MiB
    uint32_t compactions_max;    // of `data` that run at once; at least 2 do
    bool manual_compaction;      // for tests: RocksDB starts no compaction by itself
    // Optional, and borrowed until the store is closed. On a full disk, flushes then use its space
    // and wait for more, instead of failing.
    struct ballast *ballast;
    // Optional for `data`, and borrowed likewise: encrypts its files. A store with another cipher,
    // or with none, looks corrupt, so the caller must have verified it.
    const struct cipher *cipher;
    // Optional. Called on the thread that finds corruption, which may stop the process next.
    void (*on_corruption)(void *ctx);
    void *ctx;
};

// STATUS_NOT_FOUND: there is no store and none is to be created.
// STATUS_IO: locked by another process, or unreadable.
// STATUS_CORRUPT: the store is damaged, some of its files are missing, or its WAL is damaged before
// its end (a torn end is cut off, as no acknowledged write can be there).
// STATUS_FAILED_PRECONDITION: the directory holds something else: foreign files, another use.
// STATUS_NOT_SUPPORTED: written by a newer version. err says which, with the path.
NODISCARD enum status rocksdb_engine_open(const struct rocksdb_engine_options *options,
                                          struct engine **out_engine, struct err *err);

// Ends an engine_compact of `data` that another thread waits for; later ones do nothing. Flushes
// stop waiting for space.
void rocksdb_engine_stop_compacting(struct engine *engine);

// While the disk is full, level 0 throttles writes but never stalls them: a stall would also stop
// the commands that free space for a compaction. The caller must admit no new data meanwhile.
void rocksdb_engine_set_full(struct engine *engine, bool is_full);

// Starts or stops counting the blocks of the calling thread, which makes its reads a tenth slower.
void rocksdb_engine_count_blocks(bool counts);
// Returns how many it has found in a cache meanwhile, and how many it has read, in any store.
struct rocksdb_engine_blocks {
    uint64_t cached;
    uint64_t read;
};
struct rocksdb_engine_blocks rocksdb_engine_blocks(void);

// Returns whether the handling of full disks (rocksdb_space.h) is in effect. Open a store first.
bool rocksdb_engine_is_hooked(void);
