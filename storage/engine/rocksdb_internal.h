// SPDX-License-Identifier: Apache-2.0
// rocksdb_internal.h - what the files of the RocksDB engine share; nobody else includes it.
// Invariants: every key in the store starts with one byte that names its family; byte 0 is the
//             store's own.
// Ownership:  the engine owns the RocksDB objects; batches and cursors borrow the engine.
// Thread:     see engine.h; flushes is atomic.
// See:        storage/engine/README.md
#pragma once

#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/rocksdb_env.h"
#include "storage/engine/rocksdb_space.h"

#include <rocksdb/c.h>

#include <pthread.h>
#include <stdatomic.h>

// Whether the store holds range deletions, and the thread that compacts them away
// (rocksdb_ranges.c). Batches with a range deletion are counted before and after they are written.
struct rocksdb_ranges {
    atomic_uint_fast64_t begun;
    atomic_uint_fast64_t ended;
    atomic_uint_fast64_t gone;       // begun, when the store was last found without any
    atomic_uint_fast64_t attempted;  // begun, at the last sweep
    atomic_uint_fast64_t attempts;   // sweeps since the backoff was reset
    atomic_uint_fast64_t read_size;  // ahead of compactions
    atomic_bool stopping;
    bool running;  // constant while the store is open, as the thread
    pthread_t thread;
    pthread_mutex_t mu;  // a leaf
    pthread_cond_t wake;
    // Guarded by mu: the deleted ranges, while there are any. NULL = they are unknown, or too many.
    struct bytes *list;
};

struct rocksdb_engine {
    struct engine base;  // first: the ops get a pointer to it
    rocksdb_t *db;
    rocksdb_options_t *options;
    rocksdb_cache_t *cache;
    const struct cipher *cipher;  // NULL = the store is not encrypted
    struct rocksdb_env *env;      // likewise
    rocksdb_readoptions_t *get_options;
    rocksdb_readoptions_t *cached_options;
    rocksdb_writeoptions_t *write_options;  // never synced
    rocksdb_writeoptions_t *sync_options;   // LOG: with a WAL sync
    enum rocksdb_engine_use use;
    uint64_t write_buffer_size;
    char *path;
    // Finished flushes. A cursor older than the last one keeps a flushed memtable in memory, so it
    // is renewed. Relaxed: a late look only renews it one turn later.
    atomic_uint_fast64_t flushes;
    void (*on_corruption)(void *ctx);
    void *ctx;
    atomic_bool saw_corruption;  // since the last engine_take_fault
    atomic_bool saw_io_error;
    atomic_bool is_full;
    struct rocksdb_ranges ranges;
    struct rocksdb_io io;
    struct rocksdb_space *space;     // may be NULL
    pthread_mutex_t filters_mu;      // held while a filter is made
    struct engine_filters *filters;  // may be NULL
};

enum {
    ROCKSDB_WRITE_BUFFERS_MAX = 4,  // one being filled, the others waiting for their flush
    ROCKSDB_LEVELS = 7,
    ROCKSDB_LOG_FILES_SLOW = 100,  // in level 0 of a log: its writer is slowed down
    ROCKSDB_DATA_FILES_SLOW = 10,
    ROCKSDB_DATA_FILES_STALL = 48,
    ROCKSDB_DATA_BUFFERS_STALL = 6,
    ROCKSDB_PENDING_GIB_STALL = 64,
};

// The byte that precedes a family's keys; the byte after a family's is its end.
static inline uint8_t rocksdb_engine__prefix(enum engine_family family) {
    return (uint8_t)(family + 1);
}

// Bytes put together for one call; grows to the largest ever needed, released with its owner.
struct rocksdb_scratch {
    uint8_t *data;
    size_t capacity;
};
void rocksdb_scratch__reserve(struct rocksdb_scratch *self, size_t size);
void rocksdb_scratch__deinit(struct rocksdb_scratch *self);
// The store's key: prefix byte, then the key. The view is valid until the next call.
struct slice rocksdb_scratch__key(struct rocksdb_scratch *self, enum engine_family family,
                                  struct slice key);

// Translates RocksDB's error text and frees it; NULL is STATUS_OK. detail may be NULL; otherwise it
// gets "what: text".
enum status rocksdb_engine__status(char *errptr, struct err *detail, const char *what);
// The same for a read, whose failure it also reports.
enum status rocksdb_engine__read_status(struct rocksdb_engine *self, char *errptr);
// Whether a read gave up because it needed the disk. RocksDB's C API has no error codes.
bool rocksdb_engine__is_miss(const char *error);

// Refuses WALs and a MANIFEST that are damaged before their end (rocksdb_wal.c). The directory
// holds a store that is not open. If it is encrypted, also removes what a crash has left unwritten.
NODISCARD enum status rocksdb_engine__check_logs(const char *dir, const struct cipher *cipher,
                                                 struct err *err);
// Returns whether CURRENT, read with that cipher, names a MANIFEST that exists.
bool rocksdb_engine__has_manifest(const char *dir, const struct cipher *cipher);
// Rewrites what RocksDB 7.8 would reject in the MANIFEST of a closed store. Returns
// STATUS_NOT_FOUND if there is nothing, or STATUS_IO, which leaves the old file.
enum status rocksdb_engine__make_portable(const char *dir, const struct cipher *cipher);

// Fills base.ops. The rest is set by rocksdb_open.c.
void rocksdb_engine__install(struct rocksdb_engine *self);
struct engine_batch *rocksdb_engine__batch_create(struct engine *base);
// The RocksDB batch inside.
rocksdb_writebatch_t *rocksdb_engine__batch(const struct engine_batch *base);
// Its range deletions, each as two slices of stored keys.
struct slice rocksdb_engine__batch_ranges(const struct engine_batch *base);
// Estimates the bytes that the tables hold between two stored keys.
uint64_t rocksdb_engine__size(struct rocksdb_engine *self, struct slice low, struct slice high);
void rocksdb_engine__set_reach(rocksdb_readoptions_t *options, enum engine_reach reach);
struct engine_cursor *rocksdb_engine__cursor_create(struct engine *base, enum engine_family family);
struct engine_cursor *rocksdb_engine__point_cursor_create(struct engine *base,
                                                          enum engine_family family);
// --- Range deletions (rocksdb_ranges.c) ---

// 0 while the store may hold some; otherwise a number that differs when it held some in between.
uint64_t rocksdb_ranges__clean(const struct rocksdb_ranges *self);
// Returns a reference to their list, which a new deletion replaces. It may be NULL.
struct bytes *rocksdb_ranges__list(struct rocksdb_ranges *self);
// Takes stored keys, and includes `last`.
bool rocksdb_ranges__overlap(const struct bytes *list, struct slice first, struct slice last);
// Around the write of each batch that holds some.
void rocksdb_ranges__write_begins(struct rocksdb_engine *self, struct slice ranges);
void rocksdb_ranges__write_ended(struct rocksdb_engine *self);
// Compacts them away; false when some are left. The thread calls it, and tests.
bool rocksdb_ranges__sweep(struct rocksdb_engine *self);
// The store is open; and before it closes.
void rocksdb_ranges__start(struct rocksdb_engine *self);
void rocksdb_ranges__stop(struct rocksdb_engine *self);

// As engine_compact.
void rocksdb_ranges__compact(struct engine *base, enum engine_family family, struct slice first,
                             struct slice last);
// The same for stored keys. Returns false after an error, or if the store is closing.
bool rocksdb_ranges__compact_keys(struct rocksdb_engine *self, struct slice low, struct slice high);

// --- Filters of compactions (rocksdb_filter.c) ---

// Before the store is opened.
void rocksdb_filter__install(struct rocksdb_engine *self);
void rocksdb_filter__set(struct engine *base, struct engine_filters *filters);

// Releases whatever is there; for a half-opened engine too.
void rocksdb_engine__free(struct rocksdb_engine *self);
