// SPDX-License-Identifier: Apache-2.0
// Whether a store holds range deletions, and a thread that compacts them away.
//
// RocksDB counts the range deletions of its files, so the files themselves say whether there are
// any: nothing has to be marked, a crash leaves nothing half done, and a program of an earlier
// build may write some in between. Memtables are not counted. So a batch that holds one is counted
// by us before and after it is written, and the store is clean when no batch was under way, a flush
// has followed, and the files hold none.
//
// `log` trims by range all the time and is read from end to end only at a start: its cursors always
// merge and check. In `data` they are rare (a large replica that was removed) and reading is all:
// the thread removes them, level by level, where the files say that there are some. Only files that
// hold deletions are rewritten, with what lies below them. While the deleted ranges are known, the
// files must also overlap one.
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"
#include "dataplane/codec/codec.h"
#include "storage/engine/rocksdb_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    SETTLE_S = 5,       // removals of one moment go together
    AGAIN_S_MAX = 300,  // after attempts that left some: a full disk, or an unreadable block
    LIST_SIZE_MAX = 8192,
    FORCE_OPTIMIZED = 3,  // BottommostLevelCompaction::kForceOptimized
};

static void check(int rc) {
    ASSERT(rc == 0);
}

// What a property of tables says, in words, about their range deletions; 1 when it is not said.
static uint64_t range_deletions(const struct rocksdb_engine *self, const char *name) {
    static const char label[] = "# range deletions=";
    char *text = rocksdb_property_value(self->db, name);
    const char *at = text != NULL ? strstr(text, label) : NULL;
    const uint64_t count = at != NULL ? strtoull(at + sizeof(label) - 1, NULL, 10) : 1;
    rocksdb_free(text);
    return count;
}

static uint64_t range_deletions_at(const struct rocksdb_engine *self, int level) {
    char name[64];
    (void)snprintf(name, sizeof(name), "rocksdb.aggregated-table-properties-at-level%d", level);
    return range_deletions(self, name);
}

uint64_t rocksdb_ranges__clean(const struct rocksdb_ranges *self) {
    const uint64_t begun = atomic_load(&self->begun);
    return atomic_load(&self->gone) == begun ? begun + 1 : 0;
}

struct bytes *rocksdb_ranges__list(struct rocksdb_ranges *self) {
    check(pthread_mutex_lock(&self->mu));
    struct bytes *list = self->list != NULL ? bytes_ref(self->list) : NULL;
    check(pthread_mutex_unlock(&self->mu));
    return list;
}

bool rocksdb_ranges__overlap(const struct bytes *list, struct slice first, struct slice last) {
    struct codec_reader r;
    for (codec_reader_init(&r, bytes_slice(list)); codec_remaining(&r) > 0;) {
        const struct slice low = codec_get_slice(&r, LIST_SIZE_MAX);
        const struct slice high = codec_get_slice(&r, LIST_SIZE_MAX);
        if (slice_compare(low, last) <= 0 && slice_compare(first, high) < 0) { return true; }
    }
    return false;
}

void rocksdb_ranges__write_begins(struct rocksdb_engine *self, struct slice ranges) {
    struct rocksdb_ranges *all = &self->ranges;
    check(pthread_mutex_lock(&all->mu));
    struct bytes *before = all->list;
    const bool is_clean = rocksdb_ranges__clean(all) != 0;
    const size_t kept = is_clean ? 0 : bytes_slice(before).size;
    all->list = NULL;
    if ((is_clean || kept > 0) && kept + ranges.size <= LIST_SIZE_MAX) {
        all->list = bytes_create(kept + ranges.size);
        if (kept > 0) { memcpy(all->list->data, before->data, kept); }
        memcpy(all->list->data + kept, ranges.data, ranges.size);
    }
    atomic_fetch_add(&all->begun, 1);
    check(pthread_mutex_unlock(&all->mu));
    bytes_unref(before);
}

void rocksdb_ranges__write_ended(struct rocksdb_engine *self) {
    atomic_fetch_add(&self->ranges.ended, 1);
    if (!self->ranges.running) { return; }
    check(pthread_mutex_lock(&self->ranges.mu));
    check(pthread_cond_signal(&self->ranges.wake));
    check(pthread_mutex_unlock(&self->ranges.mu));
}

// --- Compacting them away ---

// A compaction that meets damage ends all writing, and one that is not made harms nobody.
static bool is_readable(struct rocksdb_engine *self, struct slice low, struct slice high) {
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_ignore_range_deletions(options, 1);
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_iterator_t *it = rocksdb_create_iterator(self->db, options);
    rocksdb_iter_seek(it, (const char *)low.data, low.size);
    uint64_t read_size = 0;
    while (rocksdb_iter_valid(it) && !atomic_load(&self->ranges.stopping)) {
        size_t size = 0;
        const char *key = rocksdb_iter_key(it, &size);
        if (slice_compare(slice_make(key, size), high) > 0) { break; }
        read_size += size;
        (void)rocksdb_iter_value(it, &size);
        read_size += size;
        rocksdb_iter_next(it);
    }
    atomic_fetch_add(&self->ranges.read_size, read_size);
    char *error = NULL;
    rocksdb_iter_get_error(it, &error);
    const bool readable = rocksdb_engine__read_status(self, error) == STATUS_OK;
    rocksdb_iter_destroy(it);
    rocksdb_readoptions_destroy(options);
    return readable;
}

static void compact(struct rocksdb_engine *self, struct slice low, struct slice high) {
    if (atomic_load(&self->ranges.stopping)) { return; }
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
    rocksdb_compactoptions_set_bottommost_level_compaction(options, FORCE_OPTIMIZED);
    self->io.reclaiming++;
    rocksdb_compact_range_opt(self->db, options, (const char *)low.data, low.size,
                              (const char *)high.data, high.size);
    self->io.reclaiming--;
    rocksdb_compactoptions_destroy(options);
}

struct stretch {
    struct slice low;
    struct slice high;
};

static struct stretch stretch_of(const rocksdb_livefiles_t *files, int i) {
    size_t low_size = 0;
    size_t high_size = 0;
    const char *low = rocksdb_livefiles_smallestkey(files, i, &low_size);
    const char *high = rocksdb_livefiles_largestkey(files, i, &high_size);
    return (struct stretch){slice_make(low, low_size), slice_make(high, high_size)};
}

// Compactions read files as a whole: those of the stretch from that level down, and their
// neighbours where these reach beyond it, with what is below them.
static struct stretch read_with(const rocksdb_livefiles_t *files, struct stretch all, int level) {
    enum { STEPS = 3 };
    for (int step = 0; step < STEPS; step++) {
        const struct stretch before = all;
        for (int k = 0; k < rocksdb_livefiles_count(files); k++) {
            if (rocksdb_livefiles_level(files, k) < level) { continue; }
            const struct stretch file = stretch_of(files, k);
            const bool apart = slice_compare(file.high, before.low) < 0 ||
                               slice_compare(before.high, file.low) < 0;
            if (apart) { continue; }
            if (slice_compare(file.low, all.low) < 0) { all.low = file.low; }
            if (slice_compare(all.high, file.high) < 0) { all.high = file.high; }
        }
    }
    return all;
}

// Files of level 0 reach over the whole store. Compacting one key of them moves them all into the
// next level, and only that key's file further down. RocksDB does so itself before long, whether
// they are readable or not, so the whole store is not read for them.
static void compact_file(struct rocksdb_engine *self, const rocksdb_livefiles_t *files, int i) {
    const struct stretch file = stretch_of(files, i);
    const bool whole = rocksdb_livefiles_level(files, i) > 0;
    const struct stretch read = whole ? read_with(files, file, rocksdb_livefiles_level(files, i))
                                      : (struct stretch){file.low, file.low};
    if (!is_readable(self, read.low, read.high)) { return; }
    compact(self, file.low, whole ? file.high : file.low);
}

static void compact_level(struct rocksdb_engine *self, int level) {
    if (range_deletions_at(self, level) == 0) { return; }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(self->db);
    const int count = rocksdb_livefiles_count(files);
    struct bytes *list = rocksdb_ranges__list(&self->ranges);
    for (int i = 0; i < count && !atomic_load(&self->ranges.stopping); i++) {
        const struct stretch file = stretch_of(files, i);
        if (rocksdb_livefiles_level(files, i) != level) { continue; }
        if (rocksdb_livefiles_deletions(files, i) == 0) { continue; }  // of single keys, too
        if (list != NULL && !rocksdb_ranges__overlap(list, file.low, file.high)) { continue; }
        compact_file(self, files, i);
        if (range_deletions_at(self, level) == 0) { break; }
    }
    bytes_unref(list);
    rocksdb_livefiles_destroy(files);
}

// Each attempt flushes, and a full disk may never let those files leave level 0. Once it is long,
// the number of skipped attempts doubles, until there are new deletions.
static bool backs_off(struct rocksdb_engine *self, uint64_t begun) {
    struct rocksdb_ranges *ranges = &self->ranges;
    struct engine_pressure pressure;
    engine_pressure(&self->base, &pressure);
    if (atomic_exchange(&ranges->attempted, begun) != begun ||
        pressure.level0_files < ROCKSDB_DATA_FILES_SLOW) {
        ranges->attempts = 0;
    }
    const uint64_t attempts = ranges->attempts++;
    return (attempts & (attempts + 1)) != 0;
}

bool rocksdb_ranges__sweep(struct rocksdb_engine *self) {
    struct rocksdb_ranges *ranges = &self->ranges;
    const uint64_t ended = atomic_load(&ranges->ended);
    const uint64_t begun = atomic_load(&ranges->begun);
    // A batch under way would be in neither a file nor the count.
    if (begun != ended || backs_off(self, begun) || engine_flush(&self->base) != STATUS_OK) {
        return false;
    }
    for (int level = 0; level < ROCKSDB_LEVELS; level++) {
        compact_level(self, level);
    }
    if (range_deletions(self, "rocksdb.aggregated-table-properties") != 0) { return false; }
    atomic_store(&ranges->gone, begun);
    // Cursors of an idle store are renewed too.
    atomic_fetch_add_explicit(&self->flushes, 1, memory_order_relaxed);
    return rocksdb_ranges__clean(ranges) != 0;
}

static uint64_t background_errors(struct rocksdb_engine *self) {
    struct engine_pressure pressure;
    engine_pressure(&self->base, &pressure);
    return pressure.background_errors;
}

static bool has_file(const rocksdb_livefiles_t *files, const char *name) {
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        if (strcmp(rocksdb_livefiles_name(files, i), name) == 0) { return true; }
    }
    return false;
}

// In the last level, RocksDB 7.8 stops after the first run of files that it has not just written.
static void compact_skipped(struct rocksdb_engine *self, const rocksdb_livefiles_t *before,
                            struct slice low, struct slice high) {
    const rocksdb_livefiles_t *after = rocksdb_livefiles(self->db);
    for (int i = 0; i < rocksdb_livefiles_count(after); i++) {
        const struct stretch file = stretch_of(after, i);
        if (rocksdb_livefiles_level(after, i) == ROCKSDB_LEVELS - 1 &&
            slice_compare(low, file.high) <= 0 && slice_compare(file.low, high) <= 0 &&
            has_file(before, rocksdb_livefiles_name(after, i))) {
            compact(self, file.low, file.low);
        }
    }
    rocksdb_livefiles_destroy(after);
}

bool rocksdb_ranges__compact_keys(struct rocksdb_engine *self, struct slice low,
                                  struct slice high) {
    const rocksdb_livefiles_t *files = rocksdb_livefiles(self->db);
    const struct stretch read = read_with(files, (struct stretch){low, high}, 1);
    const bool readable = is_readable(self, read.low, read.high);
    const uint64_t errors = background_errors(self);
    if (readable) {
        compact(self, low, high);
        if (background_errors(self) == errors) { compact_skipped(self, files, low, high); }
    }
    rocksdb_livefiles_destroy(files);
    atomic_fetch_add_explicit(&self->flushes, 1, memory_order_relaxed);
    return readable && background_errors(self) == errors && !atomic_load(&self->ranges.stopping);
}

void rocksdb_ranges__compact(struct engine *base, enum engine_family family, struct slice first,
                             struct slice last) {
    struct rocksdb_engine *self = (struct rocksdb_engine *)(void *)base;
    struct rocksdb_scratch keys[2] = {{0}};
    (void)rocksdb_ranges__compact_keys(self, rocksdb_scratch__key(&keys[0], family, first),
                                       rocksdb_scratch__key(&keys[1], family, last));
    rocksdb_scratch__deinit(&keys[0]);
    rocksdb_scratch__deinit(&keys[1]);
}

void rocksdb_engine_stop_compacting(struct engine *engine) {
    rocksdb_ranges__stop((struct rocksdb_engine *)(void *)engine);
}

// --- The thread ---

static void sleep_up_to(struct rocksdb_ranges *self, time_t seconds) {
    const struct timespec until = system_time_after((uint64_t)seconds * 1000000000);
    check(pthread_mutex_lock(&self->mu));
    int rc = 0;
    while (rc == 0 && !atomic_load(&self->stopping)) {
        rc = pthread_cond_clockwait(&self->wake, &self->mu, CLOCK_MONOTONIC, &until);
    }
    check(pthread_mutex_unlock(&self->mu));
}

static void wait_for_some(struct rocksdb_ranges *self) {
    check(pthread_mutex_lock(&self->mu));
    while (rocksdb_ranges__clean(self) != 0 && !atomic_load(&self->stopping)) {
        check(pthread_cond_wait(&self->wake, &self->mu));
    }
    check(pthread_mutex_unlock(&self->mu));
}

// Deletions that are too many to list slow down every read, so they do not count as small.
static bool deletions_are_small(struct rocksdb_engine *self) {
    struct bytes *list = rocksdb_ranges__list(&self->ranges);
    if (list == NULL) { return false; }
    uint64_t size = 0;
    struct codec_reader r;
    for (codec_reader_init(&r, bytes_slice(list)); codec_remaining(&r) > 0;) {
        const struct slice low = codec_get_slice(&r, LIST_SIZE_MAX);
        size += rocksdb_engine__size(self, low, codec_get_slice(&r, LIST_SIZE_MAX));
    }
    bytes_unref(list);
    return size < ENGINE_SMALL_RANGE_SIZE;
}

static void pause_after(struct rocksdb_engine *self, const struct engine_pressure *before) {
    struct engine_pressure after;
    engine_pressure(&self->base, &after);
    uint32_t left = engine_compaction_pause_s(before, &after);
    for (; left > 0 && deletions_are_small(self); left--) {
        sleep_up_to(&self->ranges, 1);
    }
}

static void *run(void *arg) {
    struct rocksdb_engine *self = arg;
    struct rocksdb_ranges *ranges = &self->ranges;
    (void)pthread_setname_np(pthread_self(), "ranges");
    time_t pause_s = SETTLE_S;
    while (!atomic_load(&ranges->stopping)) {
        wait_for_some(ranges);
        sleep_up_to(ranges, pause_s);
        if (atomic_load(&ranges->stopping)) { break; }
        struct engine_pressure before;
        engine_pressure(&self->base, &before);
        // A sweep that new deletions have overtaken has not failed.
        const uint64_t ended = atomic_load(&ranges->ended);
        const bool failed = !rocksdb_ranges__sweep(self) && ended == atomic_load(&ranges->begun);
        pause_s = !failed ? SETTLE_S : 2 * pause_s < AGAIN_S_MAX ? 2 * pause_s : AGAIN_S_MAX;
        if (!failed) { pause_after(self, &before); }
    }
    return NULL;
}

void rocksdb_ranges__start(struct rocksdb_engine *self) {
    struct rocksdb_ranges *ranges = &self->ranges;
    // What was recovered from a WAL is in files by now.
    const bool some = range_deletions(self, "rocksdb.aggregated-table-properties") != 0;
    atomic_store(&ranges->begun, some ? 1 : 0);
    atomic_store(&ranges->ended, some ? 1 : 0);
    if (self->use == ROCKSDB_ENGINE_LOG) {
        atomic_store(&ranges->gone, UINT64_MAX);
        return;
    }
    check(pthread_cond_init(&ranges->wake, NULL));
    ranges->running = pthread_create(&ranges->thread, NULL, run, self) == 0;
    if (!ranges->running) { FATAL("cannot start a thread for the store in %s", self->path); }
}

void rocksdb_ranges__stop(struct rocksdb_engine *self) {
    struct rocksdb_ranges *ranges = &self->ranges;
    self->io.waits = false;
    if (!ranges->running) { return; }
    check(pthread_mutex_lock(&ranges->mu));
    atomic_store(&ranges->stopping, true);
    check(pthread_cond_signal(&ranges->wake));
    check(pthread_mutex_unlock(&ranges->mu));
    rocksdb_disable_manual_compaction(self->db);  // ends the one that runs
    check(pthread_join(ranges->thread, NULL));
    check(pthread_cond_destroy(&ranges->wake));
    ranges->running = false;
}
