// SPDX-License-Identifier: Apache-2.0
// A new file number alone proves nothing: a record survives a compaction that does not include its
// tombstone. So each key range goes through all levels. The C API does not report a compaction's
// result, so each step checks the files.
#include "storage/engine/rocksdb_rewrite.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/rocksdb_internal.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define AFTER_ALL_KEYS SLICE_LITERAL("\xff")

// Returns 0 for other files.
static uint64_t table_number(const char *name) {
    char *rest = NULL;
    const uint64_t number = strtoull(name + (name[0] == '/'), &rest, 10);
    return strcmp(rest, ".sst") == 0 ? number : 0;
}

struct listing {
    uint64_t limit;  // newer tables are ignored
    uint64_t count;
    uint64_t newest;
};

// Also makes the absence of all other tables durable.
static enum status list_tables(const struct rocksdb_engine *store, struct listing *out,
                               struct err *err) {
    DIR *dir = opendir(store->path);
    if (dir == NULL) { return err_set(err, STATUS_IO, "%s: %s", store->path, strerror(errno)); }
    errno = 0;
    for (const struct dirent *it = NULL; (it = readdir(dir)) != NULL; errno = 0) {
        const uint64_t number = table_number(it->d_name);
        if (number == 0 || number > out->limit) { continue; }
        out->count++;
        out->newest = max_u64(out->newest, number);
    }
    const int error = errno != 0 || fsync(dirfd(dir)) != 0 ? errno : 0;
    (void)closedir(dir);
    return error == 0 ? STATUS_OK : err_set(err, STATUS_IO, "%s: %s", store->path, strerror(error));
}

static uint64_t count_live(const struct rocksdb_engine *store, uint64_t limit) {
    const rocksdb_livefiles_t *files = rocksdb_livefiles(store->db);
    uint64_t count = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        count += table_number(rocksdb_livefiles_name(files, i)) <= limit;
    }
    rocksdb_livefiles_destroy(files);
    return count;
}

// Returns where a step from `low` ends: at the first key of a file in the last level. Both steps
// then reach that level, so no other compaction can move a record below them.
static struct bytes *step_end(const struct rocksdb_engine *store, struct slice low, uint64_t size) {
    const rocksdb_livefiles_t *files = rocksdb_livefiles(store->db);
    struct slice end = AFTER_ALL_KEYS;
    uint64_t sum = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        struct slice first;
        first.data = (const uint8_t *)rocksdb_livefiles_smallestkey(files, i, &first.size);
        if (rocksdb_livefiles_level(files, i) != ROCKSDB_LEVELS - 1 ||
            slice_compare(first, low) <= 0) {
            continue;
        }
        sum += rocksdb_livefiles_size(files, i);
        if (sum >= size) {
            end = first;
            break;
        }
    }
    struct bytes *copy = bytes_copy(end);
    rocksdb_livefiles_destroy(files);
    return copy;
}

static enum status compact_next(struct rocksdb_rewrite *self, struct rocksdb_engine *store,
                                uint64_t size, struct err *err) {
    struct bytes *end = step_end(store, bytes_slice(self->next), size);
    ASSERT(slice_compare(bytes_slice(self->next), bytes_slice(end)) < 0);
    if (!rocksdb_ranges__compact_keys(store, bytes_slice(self->next), bytes_slice(end))) {
        bytes_unref(end);
        return err_set(err, STATUS_IO, "a compaction failed; check the node's log and free space");
    }
    bytes_unref(self->next);
    self->next = end;
    return STATUS_OK;
}

// The directory is read first, so a file that is replaced in between counts as left over.
static enum status await_deletion(struct rocksdb_rewrite *self, const struct rocksdb_engine *store,
                                  struct err *err) {
    struct listing tables = {.limit = self->last_output != 0 ? self->last_output : UINT64_MAX};
    const enum status st = list_tables(store, &tables, err);
    if (st != STATUS_OK) { return st; }
    self->last_output = tables.newest;
    self->done = tables.count == count_live(store, tables.newest);
    if (self->done) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "old table files are still in use");
}

enum status rocksdb_rewrite_step(struct rocksdb_rewrite *self, struct engine *store, uint64_t size,
                                 struct err *err) {
    struct rocksdb_engine *engine = (struct rocksdb_engine *)(void *)store;
    ASSERT(!self->done);
    if (self->next == NULL) {
        struct listing tables = {.limit = UINT64_MAX};
        enum status st = engine_flush(store);
        if (st != STATUS_OK) { return err_set(err, st, "cannot flush: %s", status_text(st)); }
        st = list_tables(engine, &tables, err);
        if (st != STATUS_OK) { return st; }
        self->last_old = tables.newest;
        self->next = bytes_copy(slice_make("", 1));
    }
    if (slice_equal(bytes_slice(self->next), AFTER_ALL_KEYS)) {
        if (count_live(engine, self->last_old) == 0) { return await_deletion(self, engine, err); }
        // RocksDB has only moved a file into an empty last level.
        bytes_unref(self->next);
        self->next = bytes_copy(slice_make("", 1));
    }
    return compact_next(self, engine, size, err);
}

void rocksdb_rewrite_deinit(struct rocksdb_rewrite *self) {
    bytes_unref(self->next);
}
