// SPDX-License-Identifier: Apache-2.0
// A cursor keeps one RocksDB iterator and renews it only when something was written since. The C
// API of 7.8 has no iterator refresh, and creating one costs about as much as a warm seek; a loop
// that reads fifty times between writes so pays a fiftieth of it. The store's last sequence number
// tells whether anything was written: one atomic load.
//
// Two kinds of iterator. An ordinary one asks for total order: it must consider every file. A point
// cursor is in prefix mode: files and memtables whose bloom filter lacks the prefix are skipped,
// and prefix_same_as_start ends it where the prefix ends. Prefix mode may show garbage beyond the
// prefix, which is why the two are apart and why the point cursor cannot go backwards.
//
// Read errors. An iterator that merges range deletions loses the error when the first block of a
// level's next file cannot be read, and goes on without that level (RocksDB before 8.7). One that
// ignores range deletions tells it. So `plain` ignores them, and is all there is while the store
// has none. Otherwise `merged` shows the rows and `plain` walks beside it, always first, and is
// asked whether all on the way could be read
// (docs/internals/decisions/0016-iterator-read-errors.md).
//
// On the cache alone a block that is missing is such an error, so there is no `merged` then. Such a
// cursor says "not cached" when it comes to a key that a range deletion may cover.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/rocksdb_internal.h"

#include <string.h>

enum {
    TIER_ALL = 0,  // ReadTier
    TIER_CACHE = 1,
};

struct rocksdb_cursor {
    struct engine_cursor base;
    struct rocksdb_engine *engine;
    rocksdb_readoptions_t *options;         // the iterators point to them, and they to the bounds
    rocksdb_readoptions_t *merged_options;  // below
    char bound_low;
    char bound_high;
    struct bytes *start;  // in the place of bound_low; may be NULL
    struct bytes *end;    // in the place of bound_high; may be NULL
    rocksdb_iterator_t *plain;
    rocksdb_iterator_t *merged;  // NULL while the store has no range deletions
    uint64_t sequence;           // of the store, read just before the iterators were made
    uint64_t flushes;
    enum engine_family family;
    enum engine_reach reach;
    // On the cache alone, in a store with range deletions:
    struct bytes *deleted;  // their list; may be NULL
    bool blind;             // they are unknown
    bool point;
    bool valid;
    bool gave_up;  // the last move
    uint32_t skips_max;
    uint64_t *steps;              // NULL = no limit
    rocksdb_perfcontext_t *perf;  // counts skips; NULL without a limit, and for a point cursor
    struct rocksdb_scratch scratch;
};

// Of this thread.
static _Thread_local bool counts_blocks;

static struct rocksdb_cursor *self_of(struct engine_cursor *base) {
    return (struct rocksdb_cursor *)(void *)base;
}

static const struct rocksdb_cursor *const_self_of(const struct engine_cursor *base) {
    return (const struct rocksdb_cursor *)(const void *)base;
}

static void drop_iterators(struct rocksdb_cursor *self) {
    if (self->plain != NULL) { rocksdb_iter_destroy(self->plain); }
    if (self->merged != NULL) { rocksdb_iter_destroy(self->merged); }
    self->plain = NULL;
    self->merged = NULL;
    bytes_unref(self->deleted);
    self->deleted = NULL;
}

static void renew(struct rocksdb_cursor *self) {
    struct rocksdb_engine *engine = self->engine;
    drop_iterators(self);
    // Read first: a write in between makes the next refresh renew once too often, never too rarely.
    self->sequence = rocksdb_get_latest_sequence_number(engine->db);
    self->flushes = atomic_load_explicit(&engine->flushes, memory_order_relaxed);
    // Asked before and after: what `plain` sees holds no range deletion if both answers are one.
    const uint64_t clean = rocksdb_ranges__clean(&engine->ranges);
    const bool is_cached = self->reach == ENGINE_REACH_CACHE;
    const uint64_t begun = atomic_load(&engine->ranges.begun);
    if (clean == 0 && is_cached) { self->deleted = rocksdb_ranges__list(&engine->ranges); }
    self->plain = rocksdb_create_iterator(engine->db, self->options);
    const bool merges = clean == 0 || rocksdb_ranges__clean(&engine->ranges) != clean;
    self->blind = merges && is_cached &&
                  (self->deleted == NULL || atomic_load(&engine->ranges.begun) != begun);
    if (merges && !is_cached) {
        self->merged = rocksdb_create_iterator(engine->db, self->merged_options);
    }
    self->valid = false;
}

static void ops_refresh(struct engine_cursor *base) {
    struct rocksdb_cursor *self = self_of(base);
    self->valid = false;
    if (!self->blind && self->sequence == rocksdb_get_latest_sequence_number(self->engine->db) &&
        self->flushes == atomic_load_explicit(&self->engine->flushes, memory_order_relaxed)) {
        return;
    }
    renew(self);
}

static void ops_bound(struct engine_cursor *base, struct slice end) {
    struct rocksdb_cursor *self = self_of(base);
    ASSERT(self->end == NULL);
    self->end = bytes_copy(rocksdb_scratch__key(&self->scratch, self->family, end));
    const char *key = (const char *)self->end->data;
    rocksdb_readoptions_set_iterate_upper_bound(self->options, key, self->end->size);
    rocksdb_readoptions_set_iterate_upper_bound(self->merged_options, key, self->end->size);
    renew(self);
}

static void ops_lower_bound(struct engine_cursor *base, struct slice start) {
    struct rocksdb_cursor *self = self_of(base);
    ASSERT(self->start == NULL);
    self->start = bytes_copy(rocksdb_scratch__key(&self->scratch, self->family, start));
    const char *key = (const char *)self->start->data;
    rocksdb_readoptions_set_iterate_lower_bound(self->options, key, self->start->size);
    rocksdb_readoptions_set_iterate_lower_bound(self->merged_options, key, self->start->size);
    renew(self);
}

void rocksdb_engine__set_reach(rocksdb_readoptions_t *options, enum engine_reach reach) {
    rocksdb_readoptions_set_read_tier(options, reach == ENGINE_REACH_CACHE ? TIER_CACHE : TIER_ALL);
    // RocksDB 7.8 forgets the tier for the parts of an index. It keeps a deadline, and one that has
    // passed refuses every read of a file.
    rocksdb_readoptions_set_deadline(options, reach == ENGINE_REACH_CACHE ? 1 : 0);
    rocksdb_readoptions_set_fill_cache(options, reach != ENGINE_REACH_BULK);
}

static void ops_reach(struct engine_cursor *base, enum engine_reach reach) {
    struct rocksdb_cursor *self = self_of(base);
    self->reach = reach;
    rocksdb_engine__set_reach(self->options, reach);
    rocksdb_readoptions_set_fill_cache(self->merged_options, reach != ENGINE_REACH_BULK);
    renew(self);
}

// --- Limits ---

static void ops_limit(struct engine_cursor *base, uint32_t skips_max, uint64_t *steps) {
    struct rocksdb_cursor *self = self_of(base);
    ASSERT(self->steps == NULL);
    ASSERT(skips_max > 0);
    self->skips_max = skips_max;
    self->steps = steps;
    if (!self->point) { self->perf = rocksdb_perfcontext_create(); }
    rocksdb_readoptions_set_max_skippable_internal_keys(self->options, skips_max);
    rocksdb_readoptions_set_max_skippable_internal_keys(self->merged_options, skips_max);
    self->sequence = UINT64_MAX;  // iterators copy the option, so a refresh must renew them
}

// Returns whether the cursor may move. RocksDB reports skips only in its per-thread counters.
static bool begin_move(struct rocksdb_cursor *self, uint64_t *out_skips) {
    if (self->reach != ENGINE_REACH_CACHE) { engine_assert_may_block(); }
    self->valid = false;
    self->gave_up = self->steps != NULL && *self->steps == 0;
    if (self->perf != NULL && !self->gave_up) {
        rocksdb_set_perf_level(rocksdb_enable_count);
        *out_skips = rocksdb_perfcontext_metric(self->perf, rocksdb_internal_delete_skipped_count);
    }
    return !self->gave_up;
}

static void end_move(const struct rocksdb_cursor *self, uint64_t skips_before) {
    if (self->perf == NULL) { return; }
    const uint64_t skips =
        rocksdb_perfcontext_metric(self->perf, rocksdb_internal_delete_skipped_count);
    *self->steps -= min_u64(*self->steps, skips - skips_before);
    rocksdb_engine_count_blocks(counts_blocks);
}

// Returns whether the move may pass one more row that was removed by range.
static bool may_skip_row(struct rocksdb_cursor *self, uint32_t skipped) {
    if (self->steps == NULL) { return true; }
    self->gave_up = skipped == self->skips_max || *self->steps == 0;
    *self->steps -= !self->gave_up;
    return !self->gave_up;
}

// --- Moving ---

enum direction { FORWARD, BACKWARD };

static rocksdb_iterator_t *shown(const struct rocksdb_cursor *self) {
    return self->merged != NULL ? self->merged : self->plain;
}

static void seek(rocksdb_iterator_t *it, struct slice key, enum direction direction) {
    if (direction == FORWARD) {
        rocksdb_iter_seek(it, (const char *)key.data, key.size);
    } else {
        rocksdb_iter_seek_for_prev(it, (const char *)key.data, key.size);
    }
}

static void step(rocksdb_iterator_t *it, enum direction direction) {
    if (direction == FORWARD) {
        rocksdb_iter_next(it);
    } else {
        rocksdb_iter_prev(it);
    }
}

static struct slice key_of(const rocksdb_iterator_t *it) {
    size_t size = 0;
    const char *key = rocksdb_iter_key(it, &size);
    return slice_make(key, size);
}

static struct slice keep_key(struct rocksdb_cursor *self, const rocksdb_iterator_t *it) {
    const struct slice key = key_of(it);
    rocksdb_scratch__reserve(&self->scratch, key.size);
    memcpy(self->scratch.data, key.data, key.size);
    return slice_make(self->scratch.data, key.size);
}

// Whether `plain` has yet to pass rows before it is where `merged` is.
static bool is_behind(const struct rocksdb_cursor *self, enum direction direction) {
    if (!rocksdb_iter_valid(self->plain)) { return false; }
    if (!rocksdb_iter_valid(self->merged)) { return true; }
    const int order = slice_compare(key_of(self->plain), key_of(self->merged));
    return direction == FORWARD ? order < 0 : order > 0;
}

// Both have moved. What lies between them was removed by range, or `merged` has lost it. Once
// `plain` has read it all, `merged` looks again from where the gap begins: an error that only it
// has met does not come twice.
static void walk_gap(struct rocksdb_cursor *self, enum direction direction) {
    const struct slice start = keep_key(self, self->plain);
    for (uint32_t rows = 0; is_behind(self, direction); rows++) {
        if (!may_skip_row(self, rows)) { return; }
        step(self->plain, direction);
    }
    seek(self->merged, start, direction);
}

static bool has_error(const rocksdb_iterator_t *it) {
    char *error = NULL;
    rocksdb_iter_get_error(it, &error);
    const bool found = error != NULL;
    rocksdb_free(error);
    return found;
}

// Even at its bound, an iterator pins a block of each level and level-0 file, and a block can be as
// large as a value. A seek past all keys releases them, reads nothing, and keeps the view.
static void release_blocks(rocksdb_iterator_t *it) {
    if (it != NULL && !has_error(it)) { seek(it, SLICE_LITERAL("\xFF"), FORWARD); }
}

static void landed(struct rocksdb_cursor *self, enum direction direction) {
    if (self->merged != NULL) {
        if (is_behind(self, direction)) { walk_gap(self, direction); }
        if (self->gave_up || (!rocksdb_iter_valid(self->plain) && has_error(self->plain))) {
            self->valid = false;
            return;
        }
    }
    self->valid = rocksdb_iter_valid(shown(self)) != 0;
    if (self->valid && self->deleted != NULL &&
        rocksdb_ranges__overlap(self->deleted, key_of(self->plain), key_of(self->plain))) {
        self->valid = false;
        self->gave_up = true;
    }
    if (!self->valid && self->reach == ENGINE_REACH_BULK && !self->point) {
        release_blocks(self->plain);
        release_blocks(self->merged);
    }
}

static void go_to(struct rocksdb_cursor *self, struct slice key, enum direction direction) {
    uint64_t skips = 0;
    if (self->blind || !begin_move(self, &skips)) { return; }
    const struct slice full = rocksdb_scratch__key(&self->scratch, self->family, key);
    seek(self->plain, full, direction);
    if (self->merged != NULL) { seek(self->merged, full, direction); }
    landed(self, direction);
    end_move(self, skips);
}

static void go_on(struct rocksdb_cursor *self, enum direction direction) {
    ASSERT(self->valid);
    uint64_t skips = 0;
    if (!begin_move(self, &skips)) { return; }
    if (self->merged != NULL) {
        // After a gap, or a turn, they may stand apart.
        if (!rocksdb_iter_valid(self->plain) ||
            !slice_equal(key_of(self->plain), key_of(self->merged))) {
            seek(self->plain, key_of(self->merged), direction);
        }
        if (rocksdb_iter_valid(self->plain)) { step(self->plain, direction); }
        step(self->merged, direction);
    } else {
        step(self->plain, direction);
    }
    landed(self, direction);
    end_move(self, skips);
}

static void ops_seek(struct engine_cursor *base, struct slice key) {
    go_to(self_of(base), key, FORWARD);
}

static void ops_seek_for_prev(struct engine_cursor *base, struct slice key) {
    ASSERT(!self_of(base)->point);
    go_to(self_of(base), key, BACKWARD);
}

static void ops_next(struct engine_cursor *base) {
    go_on(self_of(base), FORWARD);
}

static void ops_prev(struct engine_cursor *base) {
    ASSERT(!self_of(base)->point);
    go_on(self_of(base), BACKWARD);
}

static bool ops_valid(const struct engine_cursor *base) {
    return const_self_of(base)->valid;
}

static struct slice ops_key(const struct engine_cursor *base) {
    const struct rocksdb_cursor *self = const_self_of(base);
    ASSERT(self->valid);
    const struct slice key = key_of(shown(self));
    ASSERT(key.size > 0);
    return slice_make(key.data + 1, key.size - 1);
}

static struct slice ops_value(const struct engine_cursor *base) {
    const struct rocksdb_cursor *self = const_self_of(base);
    ASSERT(self->valid);
    size_t size = 0;
    const char *value = rocksdb_iter_value(shown(self), &size);
    return slice_make(value, size);
}

static enum status ops_status(const struct engine_cursor *base) {
    const struct rocksdb_cursor *self = const_self_of(base);
    if (self->blind || self->gave_up) { return STATUS_NOT_CACHED; }
    char *error = NULL;
    rocksdb_iter_get_error(self->plain, &error);
    if (error == NULL && self->merged != NULL) { rocksdb_iter_get_error(self->merged, &error); }
    const bool may_give_up = self->reach == ENGINE_REACH_CACHE || self->steps != NULL;
    if (error != NULL && may_give_up && rocksdb_engine__is_miss(error)) {
        rocksdb_free(error);
        return STATUS_NOT_CACHED;
    }
    return rocksdb_engine__read_status(self->engine, error);
}

static void ops_destroy(struct engine_cursor *base) {
    struct rocksdb_cursor *self = self_of(base);
    drop_iterators(self);
    rocksdb_readoptions_destroy(self->options);
    rocksdb_readoptions_destroy(self->merged_options);
    if (self->perf != NULL) { rocksdb_perfcontext_destroy(self->perf); }
    bytes_unref(self->start);
    bytes_unref(self->end);
    rocksdb_scratch__deinit(&self->scratch);
    mem_free(self);
}

void rocksdb_engine_count_blocks(bool counts) {
    counts_blocks = counts;
    rocksdb_set_perf_level(counts ? rocksdb_enable_count : rocksdb_disable);
}

struct rocksdb_engine_blocks rocksdb_engine_blocks(void) {
    rocksdb_perfcontext_t *perf = rocksdb_perfcontext_create();
    const struct rocksdb_engine_blocks blocks = {
        .cached = rocksdb_perfcontext_metric(perf, rocksdb_block_cache_hit_count),
        .read = rocksdb_perfcontext_metric(perf, rocksdb_block_read_count),
    };
    rocksdb_perfcontext_destroy(perf);
    return blocks;
}

static rocksdb_readoptions_t *make_options(const struct rocksdb_cursor *self, bool merged) {
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_verify_checksums(options, 1);
    rocksdb_readoptions_set_ignore_range_deletions(options, merged ? 0 : 1);
    rocksdb_readoptions_set_iterate_lower_bound(options, &self->bound_low, 1);
    rocksdb_readoptions_set_iterate_upper_bound(options, &self->bound_high, 1);
    rocksdb_readoptions_set_total_order_seek(options, self->point ? 0 : 1);
    rocksdb_readoptions_set_prefix_same_as_start(options, self->point ? 1 : 0);
    return options;
}

static struct engine_cursor *create(struct engine *base, enum engine_family family, bool point) {
    static const struct engine_cursor_ops ops = {
        .refresh = ops_refresh,
        .bound = ops_bound,
        .lower_bound = ops_lower_bound,
        .reach = ops_reach,
        .limit = ops_limit,
        .seek = ops_seek,
        .seek_for_prev = ops_seek_for_prev,
        .next = ops_next,
        .prev = ops_prev,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    ASSERT(family < ENGINE_FAMILY_COUNT);
    struct rocksdb_cursor *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    self->engine = (struct rocksdb_engine *)(void *)base;
    self->family = family;
    self->point = point;
    self->bound_low = (char)rocksdb_engine__prefix(family);
    self->bound_high = (char)(rocksdb_engine__prefix(family) + 1);
    self->options = make_options(self, false);
    self->merged_options = make_options(self, true);
    // Of this thread, which the cursor is confined to. By default RocksDB counts comparisons and
    // block reads in thread-local variables, for a tenth of a read's time.
    rocksdb_engine_count_blocks(counts_blocks);
    renew(self);
    return &self->base;
}

struct engine_cursor *rocksdb_engine__cursor_create(struct engine *base,
                                                    enum engine_family family) {
    return create(base, family, false);
}

struct engine_cursor *rocksdb_engine__point_cursor_create(struct engine *base,
                                                          enum engine_family family) {
    return create(base, family, true);
}
