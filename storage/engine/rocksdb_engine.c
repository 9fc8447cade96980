// SPDX-License-Identifier: Apache-2.0
// The store's own operations over RocksDB's C API. RocksDB reports errors as malloc'ed text; they
// become a status here and nowhere else. The text begins with the class of the error (status.cc of
// RocksDB 7.8), which is all that we match; the rest goes to the human.
//
// A failed sync is fatal. After fsync fails, Linux may have dropped the dirty pages and marked them
// clean, so that a second fsync succeeds with the data gone (Rebello et al., ATC 2020); RocksDB
// would even let us reopen and carry on. The process stops, and recovery reads what is there.
#include "storage/engine/rocksdb_engine.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "storage/engine/engine_fault.h"
#include "storage/engine/rocksdb_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <time.h>

enum { FLUSH_LOOK_NS = 1000000 };

void rocksdb_scratch__reserve(struct rocksdb_scratch *self, size_t size) {
    if (size <= self->capacity) { return; }
    size_t capacity = self->capacity * 2;
    capacity = capacity < 256 ? 256 : capacity;
    capacity = capacity < size ? size : capacity;
    self->data = mem_realloc(self->data, capacity);
    self->capacity = capacity;
}

void rocksdb_scratch__deinit(struct rocksdb_scratch *self) {
    mem_free(self->data);
    *self = (struct rocksdb_scratch){NULL, 0};
}

struct slice rocksdb_scratch__key(struct rocksdb_scratch *self, enum engine_family family,
                                  struct slice key) {
    ASSERT(family < ENGINE_FAMILY_COUNT);
    rocksdb_scratch__reserve(self, key.size + 1);
    ASSERT(self->data != NULL);
    self->data[0] = rocksdb_engine__prefix(family);
    if (key.size > 0) { memcpy(self->data + 1, key.data, key.size); }
    return slice_make(self->data, key.size + 1);
}

static bool text_starts(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static enum status classify(const char *text) {
    if (text_starts(text, "NotFound")) { return STATUS_NOT_FOUND; }
    if (text_starts(text, "Corruption")) { return STATUS_CORRUPT; }
    if (text_starts(text, "Invalid argument")) { return STATUS_INVALID_ARGUMENT; }
    if (text_starts(text, "Not implemented")) { return STATUS_NOT_SUPPORTED; }
    if (strstr(text, "No space left on device") != NULL ||
        strstr(text, "Disk quota exceeded") != NULL) {
        return STATUS_NO_SPACE;
    }
    return STATUS_IO;
}

bool rocksdb_engine__is_miss(const char *error) {
    return text_starts(error, "Result incomplete") || text_starts(error, "Operation timed out");
}

enum status rocksdb_engine__status(char *errptr, struct err *detail, const char *what) {
    if (errptr == NULL) { return STATUS_OK; }
    const enum status st = classify(errptr);
    if (detail != NULL) { (void)err_set(detail, st, "%s: %s", what, errptr); }
    rocksdb_free(errptr);
    return st;
}

static struct rocksdb_engine *self_of(struct engine *base) {
    return (struct rocksdb_engine *)(void *)base;
}

static void report_fault(struct rocksdb_engine *self, enum status st, const char *detail) {
    engine_fault_report(self->use == ROCKSDB_ENGINE_LOG ? "log" : "data", st, detail);
    atomic_store(st == STATUS_CORRUPT ? &self->saw_corruption : &self->saw_io_error, true);
    if (st == STATUS_CORRUPT && self->on_corruption != NULL) { self->on_corruption(self->ctx); }
}

enum status rocksdb_engine__read_status(struct rocksdb_engine *self, char *errptr) {
    if (errptr == NULL) { return STATUS_OK; }
    const enum status st = classify(errptr);
    report_fault(self, st, errptr);
    rocksdb_free(errptr);
    return st;
}

static bool ops_take_fault(struct engine *base, struct engine_fault *out) {
    struct rocksdb_engine *self = self_of(base);
    out->status = atomic_exchange(&self->saw_corruption, false) ? STATUS_CORRUPT : STATUS_IO;
    return out->status == STATUS_CORRUPT || atomic_exchange(&self->saw_io_error, false);
}

static enum status get(struct rocksdb_engine *self, const rocksdb_readoptions_t *options,
                       enum engine_family family, struct slice key, struct buf *out_value) {
    uint8_t small[256];
    struct rocksdb_scratch large = {NULL, 0};
    struct slice full;
    if (key.size < sizeof(small)) {
        struct rocksdb_scratch scratch = {small, sizeof(small)};
        full = rocksdb_scratch__key(&scratch, family, key);
    } else {
        full = rocksdb_scratch__key(&large, family, key);
    }
    char *error = NULL;
    rocksdb_pinnableslice_t *pinned =
        rocksdb_get_pinned(self->db, options, (const char *)full.data, full.size, &error);
    rocksdb_scratch__deinit(&large);
    if (error != NULL && options == self->cached_options && rocksdb_engine__is_miss(error)) {
        rocksdb_free(error);
        return STATUS_NOT_CACHED;
    }
    enum status st = rocksdb_engine__read_status(self, error);
    if (st != STATUS_OK) { return st; }
    if (pinned == NULL) { return STATUS_NOT_FOUND; }
    size_t size = 0;
    const char *value = rocksdb_pinnableslice_value(pinned, &size);
    buf_reset(out_value);
    st = buf_append(out_value, slice_make(value, size));
    rocksdb_pinnableslice_destroy(pinned);
    return st;
}

static enum status ops_get(struct engine *base, enum engine_family family, struct slice key,
                           struct buf *out_value) {
    engine_assert_may_block();
    return get(self_of(base), self_of(base)->get_options, family, key, out_value);
}

// Unlike an iterator, a get reports every miss, even in a store with range deletions.
static enum status ops_get_cached(struct engine *base, enum engine_family family, struct slice key,
                                  struct buf *out_value) {
    return get(self_of(base), self_of(base)->cached_options, family, key, out_value);
}

static uint64_t property(struct rocksdb_engine *self, const char *name) {
    uint64_t value = 0;
    return rocksdb_property_int(self->db, name, &value) == 0 ? value : 0;
}

// Memtables that are on their way into files.
static uint64_t unflushed(struct rocksdb_engine *self) {
    return property(self, "rocksdb.num-immutable-mem-table");
}

static enum status flush_once(struct rocksdb_engine *self, struct err *err) {
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, 1);
    char *error = NULL;
    rocksdb_flush(self->db, options, &error);
    rocksdb_flushoptions_destroy(options);
    return rocksdb_engine__status(error, err, "flush");
}

static uint64_t errors_met(struct rocksdb_engine *self) {
    return property(self, "rocksdb.background-errors");
}

// Returns when all that was written before is in files. Once a full disk has stopped a store,
// RocksDB 7.8 waits for no flush any more until the store is opened again, though there is room: it
// says OK while the memtables are still on their way (is_db_stopped_ in its error_handler.cc is set
// for good). Logs are trimmed by this word. So a store that has met an error is looked at until no
// memtable is left, and a flush that fails meanwhile is asked for again, for its reason.
static enum status flush_and_wait(struct rocksdb_engine *self, struct err *err) {
    uint64_t seen = errors_met(self);
    enum status st = flush_once(self, err);
    while (st == STATUS_OK && errors_met(self) > 0 && unflushed(self) > 0) {
        const uint64_t met = errors_met(self);
        if (met != seen) {
            seen = met;
            st = flush_once(self, err);
        } else {
            (void)nanosleep(&(struct timespec){.tv_nsec = FLUSH_LOOK_NS}, NULL);
        }
    }
    return st;
}

static enum status ops_flush(struct engine *base) {
    struct rocksdb_engine *self = self_of(base);
    struct err err = {0};
    const enum status st = flush_and_wait(self, &err);
    if (st == STATUS_CORRUPT) { report_fault(self, st, err.message); }
    if (st != STATUS_OK && st != STATUS_NO_SPACE) {
        FATAL("cannot sync the store in %s: %s", self->path, err.message);
    }
    if (st == STATUS_OK) { atomic_fetch_add_explicit(&self->flushes, 1, memory_order_relaxed); }
    return st;
}

static enum status ops_write(struct engine *base, struct engine_batch *batch, bool sync) {
    struct rocksdb_engine *self = self_of(base);
    const bool sync_wal = sync && self->use == ROCKSDB_ENGINE_LOG;
    const struct slice ranges = rocksdb_engine__batch_ranges(batch);
    char *error = NULL;
    if (ranges.size > 0) { rocksdb_ranges__write_begins(self, ranges); }
    rocksdb_write(self->db, sync_wal ? self->sync_options : self->write_options,
                  rocksdb_engine__batch(batch), &error);
    if (ranges.size > 0) { rocksdb_ranges__write_ended(self); }
    struct err err = {0};
    const enum status st = rocksdb_engine__status(error, &err, "write");
    // A compaction has read a corrupt block, after which RocksDB rejects all writes.
    if (st == STATUS_CORRUPT && !sync_wal) { report_fault(self, st, err.message); }
    // A full disk too: part of the record may be in the WAL already, and RocksDB takes no more
    // writes until it is reopened. The threshold that keeps a reserve is the admission's.
    if (st != STATUS_OK && sync_wal) {
        FATAL("a synced write to %s failed: %s", self->path, err.message);
    }
    if (st != STATUS_OK || !sync || sync_wal) { return st; }
    return ops_flush(base);
}

uint64_t rocksdb_engine__size(struct rocksdb_engine *self, struct slice low, struct slice high) {
    const char *low_key = (const char *)low.data;
    const char *high_key = (const char *)high.data;
    uint64_t size = 0;
    char *error = NULL;
    rocksdb_approximate_sizes(self->db, 1, &low_key, &low.size, &high_key, &high.size, &size,
                              &error);
    return rocksdb_engine__status(error, NULL, "size") == STATUS_OK ? size : 0;
}

static uint64_t ops_approximate_size(struct engine *base, enum engine_family family,
                                     struct slice start, struct slice end) {
    struct rocksdb_engine *self = self_of(base);
    engine_assert_may_block();
    struct rocksdb_scratch low_scratch = {NULL, 0};
    struct rocksdb_scratch high_scratch = {NULL, 0};
    const uint64_t size =
        rocksdb_engine__size(self, rocksdb_scratch__key(&low_scratch, family, start),
                             rocksdb_scratch__key(&high_scratch, family, end));
    rocksdb_scratch__deinit(&low_scratch);
    rocksdb_scratch__deinit(&high_scratch);
    return size;
}

// The number of files of a level is a property in text form only.
static uint64_t property_text(struct rocksdb_engine *self, const char *name) {
    char *text = rocksdb_property_value(self->db, name);
    if (text == NULL) { return 0; }
    const uint64_t value = strtoull(text, NULL, 10);
    rocksdb_free(text);
    return value;
}

static uint64_t files_at(struct rocksdb_engine *self, int level) {
    char name[40];
    (void)snprintf(name, sizeof(name), "rocksdb.num-files-at-level%d", level);
    return property_text(self, name);
}

static uint64_t files_max(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : UINT64_MAX;
}

enum { DEBT_STALL = 1000, FULL_FILES_DEBT_MAX = 650 };

// The memtable that is being filled counts only behind another: alone it waits for no flush. `data`
// takes more: its flushes share the disk and the processor with its compactions.
static uint64_t memtables_debt(struct rocksdb_engine *self) {
    const uint64_t waiting = unflushed(self);
    if (waiting == 0) { return 0; }
    const uint64_t most =
        self->use == ROCKSDB_ENGINE_DATA ? ROCKSDB_DATA_BUFFERS_STALL : ROCKSDB_WRITE_BUFFERS_MAX;
    const uint64_t size_max = self->write_buffer_size * (most - 1);
    return max_u64(property(self, "rocksdb.cur-size-all-mem-tables") * DEBT_STALL / size_max,
                   waiting * DEBT_STALL / most);
}

// The debt of `data` soon reaches the level at which a long import settles, so that the import
// borrows little. The rest is long: it has to outlast a compaction, in which no file leaves.
static uint64_t files_debt(struct rocksdb_engine *self) {
    const uint64_t files = files_at(self, 0);
    if (self->use == ROCKSDB_ENGINE_LOG) { return files * DEBT_STALL / ROCKSDB_LOG_FILES_SLOW; }
    static const struct bend {
        uint64_t files;
        uint64_t debt;
    } bends[] = {
        {0, 0}, {ROCKSDB_DATA_FILES_SLOW, 500}, {15, 650}, {ROCKSDB_DATA_FILES_STALL, DEBT_STALL}};
    const struct bend *from = bends;
    while (from[1].files < files && from[1].debt < DEBT_STALL) {
        from++;
    }
    return from->debt +
           (files - from->files) * (from[1].debt - from->debt) / (from[1].files - from->files);
}

void rocksdb_engine_set_full(struct engine *engine, bool is_full) {
    self_of(engine)->is_full = is_full;
}

static uint32_t ops_debt(struct engine *base) {
    struct rocksdb_engine *self = self_of(base);
    const uint64_t pending = property(self, "rocksdb.estimate-pending-compaction-bytes") /
                             (((uint64_t)ROCKSDB_PENDING_GIB_STALL << 30) / DEBT_STALL);
    const uint64_t files =
        min_u64(files_debt(self), self->is_full ? FULL_FILES_DEBT_MAX : UINT64_MAX);
    return (uint32_t)max_u64(max_u64(memtables_debt(self), files), pending);
}

static uint32_t ops_memtable_percent(struct engine *base) {
    struct rocksdb_engine *self = self_of(base);
    return (uint32_t)(property(self, "rocksdb.cur-size-active-mem-table") * 100 /
                      self->write_buffer_size);
}

static void ops_pressure(struct engine *base, struct engine_pressure *out) {
    struct rocksdb_engine *self = self_of(base);
    struct statvfs fs;
    uint64_t files = 0;
    for (int level = 0; level < ROCKSDB_LEVELS; level++) {
        files += files_at(self, level);
    }
    *out = (struct engine_pressure){
        .memtable_size = property(self, "rocksdb.cur-size-all-mem-tables"),
        .memtable_size_max = self->write_buffer_size * ROCKSDB_WRITE_BUFFERS_MAX,
        .cache_size = rocksdb_cache_get_usage(self->cache),
        .level0_files = files_at(self, 0),
        .compaction_pending_size = property(self, "rocksdb.estimate-pending-compaction-bytes"),
        .disk_free_size = statvfs(self->path, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0,
        .files = files,
        .files_size = property(self, "rocksdb.live-sst-files-size"),
        .files_max = files_max(),
        .requested_size = atomic_load(&self->ranges.read_size),
        .background_errors = property(self, "rocksdb.background-errors"),
        .stalled = property(self, "rocksdb.is-write-stopped") > 0 ||
                   (self->use == ROCKSDB_ENGINE_DATA && ops_debt(base) >= DEBT_STALL),
    };
}

void rocksdb_engine__free(struct rocksdb_engine *self) {
    rocksdb_ranges__stop(self);
    if (self->db != NULL) {
        rocksdb_cancel_all_background_work(self->db, 1);  // filters have cursors on the store
        rocksdb_close(self->db);
        if (rocksdb_engine__make_portable(self->path, self->cipher) == STATUS_IO) {
            LOG_WARN("store.not_portable", LOG_STR("store", self->path),
                     LOG_STR("what_to_do",
                             "before a downgrade, free disk space, then start and stop the node"));
        }
    }
    rocksdb_io__deinit(&self->io);
    rocksdb_space__destroy(self->space);
    (void)pthread_mutex_destroy(&self->filters_mu);
    (void)pthread_mutex_destroy(&self->ranges.mu);
    bytes_unref(self->ranges.list);
    if (self->get_options != NULL) { rocksdb_readoptions_destroy(self->get_options); }
    if (self->cached_options != NULL) { rocksdb_readoptions_destroy(self->cached_options); }
    if (self->write_options != NULL) { rocksdb_writeoptions_destroy(self->write_options); }
    if (self->sync_options != NULL) { rocksdb_writeoptions_destroy(self->sync_options); }
    if (self->options != NULL) { rocksdb_options_destroy(self->options); }
    if (self->cache != NULL) { rocksdb_cache_destroy(self->cache); }
    rocksdb_env__destroy(self->env);
    mem_free(self->path);
    mem_free(self);
}

static void ops_close(struct engine *base) {
    rocksdb_engine__free(self_of(base));
}

void rocksdb_engine__install(struct rocksdb_engine *self) {
    static const struct engine_ops ops = {
        .close = ops_close,
        .get = ops_get,
        .get_cached = ops_get_cached,
        .batch_create = rocksdb_engine__batch_create,
        .cursor_create = rocksdb_engine__cursor_create,
        .point_cursor_create = rocksdb_engine__point_cursor_create,
        .write = ops_write,
        .flush = ops_flush,
        .approximate_size = ops_approximate_size,
        .pressure = ops_pressure,
        .take_fault = ops_take_fault,
        .debt = ops_debt,
        .memtable_percent = ops_memtable_percent,
        .set_filters = rocksdb_filter__set,
        .compact = rocksdb_ranges__compact,
    };
    self->filters_mu = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    self->ranges.mu = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    self->base.ops = &ops;
}
