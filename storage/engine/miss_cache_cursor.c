// SPDX-License-Identifier: Apache-2.0
// The miss cache as an engine. A read uses a page if there is one, and otherwise the store's own
// caches. If that gives up, it requests the page.
//
// A scan goes through its range in parts. Each part is in a page, or gets its own cursor of the
// store, whose upper bound keeps RocksDB out of the tombstones that the next page covers.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/miss_cache_internal.h"

enum { STEPS_MIN = 32, KEY_SIZE_MAX = 1 << 20 };

struct cursor {
    struct engine_cursor base;  // first
    struct miss_cache *cache;
    enum engine_family family;
    struct engine_cursor *store;  // may be NULL in a scan
    struct bytes *records;        // of the page that it stands in; NULL = it stands in the store
    struct miss_record record;    // among those
    bool valid;
    enum status status;
    // Of a scan:
    enum engine_reach reach;
    struct bytes *end;
    struct bytes *part_end;
    uint64_t steps;     // left for this part
    struct buf target;  // the current move looks for the first key from here on
};

static struct cursor *self_of(struct engine_cursor *base) {
    return (struct cursor *)(void *)base;
}

static const struct cursor *const_self_of(const struct engine_cursor *base) {
    return (const struct cursor *)(const void *)base;
}

static void set_records(struct cursor *self, struct bytes *records) {
    if (self->records != NULL) { bytes_unref(self->records); }
    self->records = records != NULL ? bytes_ref(records) : NULL;
}

static bool ops_valid(const struct engine_cursor *base) {
    return const_self_of(base)->valid;
}

static struct slice ops_key(const struct engine_cursor *base) {
    const struct cursor *self = const_self_of(base);
    return self->records != NULL ? self->record.key : engine_cursor_key(self->store);
}

static struct slice ops_value(const struct engine_cursor *base) {
    const struct cursor *self = const_self_of(base);
    return self->records != NULL ? self->record.value : engine_cursor_value(self->store);
}

static enum status ops_status(const struct engine_cursor *base) {
    return const_self_of(base)->status;
}

static void ops_destroy(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    if (self->store != NULL) { engine_cursor_destroy(self->store); }
    bytes_unref(self->records);
    bytes_unref(self->part_end);
    bytes_unref(self->end);
    buf_deinit(&self->target);
    mem_free(self);
}

// --- Scans ---

static void set_target(struct cursor *self, struct slice key, struct slice suffix) {
    buf_reset(&self->target);
    if (buf_append(&self->target, key) != STATUS_OK ||
        buf_append(&self->target, suffix) != STATUS_OK) {
        FATAL("out of memory for a key");
    }
}

// The next two finish a move, and return true if it continues in the next part.
static bool leaves_page(struct cursor *self, size_t offset) {
    const struct slice records = bytes_slice(self->records);
    for (self->valid = false; !self->valid && offset < records.size; offset = self->record.end) {
        self->record = miss_record_at(records, offset);
        if (slice_compare(self->record.key, bytes_slice(self->part_end)) >= 0) { break; }
        self->valid = !self->record.removed;
    }
    return !self->valid;
}

static bool leaves_store(struct cursor *self, uint64_t steps_before) {
    const struct slice end = bytes_slice(self->part_end);
    const bool found = engine_cursor_valid(self->store);
    self->cache->steps -= min_u64(self->cache->steps, steps_before - self->steps);
    self->valid = found && slice_compare(engine_cursor_key(self->store), end) < 0;
    self->status = found ? STATUS_OK : engine_cursor_status(self->store);
    if (self->status == STATUS_NOT_CACHED) {
        struct miss_range rest = {self->family, buf_slice(&self->target), end};
        const struct miss_page *page = NULL;
        const bool is_empty = slice_compare(rest.start, end) >= 0;
        self->status = is_empty ? STATUS_OK : miss_cache__narrow(self->cache, &rest, &page);
        ASSERT(page == NULL);  // it would have ended this part
        if (self->status == STATUS_OK && !is_empty) {
            miss_cache__request_scan(self->cache, rest, self->reach);
            self->status = STATUS_NOT_CACHED;
        }
    }
    return !self->valid && self->status == STATUS_OK;
}

static void enter_part(struct cursor *self, struct slice end) {
    if (self->part_end != NULL && slice_equal(end, bytes_slice(self->part_end))) { return; }
    if (self->store != NULL) { engine_cursor_destroy(self->store); }
    self->store = NULL;
    bytes_unref(self->part_end);
    self->part_end = bytes_copy(end);
}

static bool seek_in_store(struct cursor *self) {
    if (self->store == NULL) {
        self->steps = max_u64(self->cache->steps, STEPS_MIN);
        self->store = engine_cursor_create_limited(self->cache->store, self->family,
                                                   bytes_slice(self->part_end), &self->steps);
        engine_cursor_reach(self->store, ENGINE_REACH_CACHE);
    }
    const uint64_t steps = self->steps;
    engine_cursor_seek(self->store, buf_slice(&self->target));
    return leaves_store(self, steps);
}

static void scan_seek(struct engine_cursor *base, struct slice key) {
    struct cursor *self = self_of(base);
    ASSERT(self->end != NULL);
    self->valid = false;
    self->status = STATUS_OK;
    for (; slice_compare(key, bytes_slice(self->end)) < 0; key = bytes_slice(self->part_end)) {
        set_target(self, key, SLICE_EMPTY);
        struct miss_range range = {self->family, buf_slice(&self->target), bytes_slice(self->end)};
        const struct miss_page *page = NULL;
        self->status = miss_cache__narrow(self->cache, &range, &page);
        if (self->status != STATUS_OK) { return; }
        enter_part(self, range.end);
        set_records(self, page != NULL ? page->records : NULL);
        if (page != NULL ? !leaves_page(self, miss_page_seek(page, range.start))
                         : !seek_in_store(self)) {
            return;
        }
    }
}

static void scan_next(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    ASSERT(self->valid);
    const uint64_t steps = self->steps;
    if (self->records == NULL) {
        set_target(self, engine_cursor_key(self->store), SLICE_LITERAL("\0"));
        engine_cursor_next(self->store);
    }
    if (self->records != NULL ? leaves_page(self, self->record.end) : leaves_store(self, steps)) {
        scan_seek(base, bytes_slice(self->part_end));
    }
}

static void scan_bound(struct engine_cursor *base, struct slice end) {
    ASSERT(self_of(base)->end == NULL);
    self_of(base)->end = bytes_copy(end);
}

// Tells jobs whether to fill the block cache.
static void scan_reach(struct engine_cursor *base, enum engine_reach reach) {
    ASSERT(reach != ENGINE_REACH_CACHE);
    self_of(base)->reach = reach;
}

static struct engine_cursor *scan_create(struct engine *base, enum engine_family family) {
    static const struct engine_cursor_ops ops = {
        .bound = scan_bound,
        .reach = scan_reach,
        .seek = scan_seek,
        .next = scan_next,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    struct miss_cache *cache = miss_cache_of(base);
    if (cache->jobs == NULL) { return engine_cursor_create(cache->store, family); }
    struct cursor *self = mem_alloc(sizeof(*self));
    *self = (struct cursor){.base.ops = &ops, .cache = cache, .family = family};
    buf_init(&self->target, KEY_SIZE_MAX);
    return &self->base;
}

// --- Lookups ---

static void point_seek(struct engine_cursor *base, struct slice key) {
    struct cursor *self = self_of(base);
    struct bytes *records = NULL;
    const enum status st = miss_cache__lookup(self->cache, self->family, key, &records);
    set_records(self, records);
    if (st != STATUS_NOT_CACHED) {
        self->valid = st == STATUS_OK;
        self->status = st == STATUS_NOT_FOUND ? STATUS_OK : st;
        if (self->valid) { self->record = miss_record_at(bytes_slice(records), 0); }
        return;
    }
    engine_cursor_seek(self->store, key);
    self->valid = engine_cursor_valid(self->store);
    self->status = self->valid ? STATUS_OK : engine_cursor_status(self->store);
    if (self->status == STATUS_NOT_CACHED) {
        miss_cache__request_lookup(self->cache, self->family, key);
    }
}

static void point_refresh(struct engine_cursor *base) {
    set_records(self_of(base), NULL);
    self_of(base)->valid = false;
    engine_cursor_refresh(self_of(base)->store);
}

static void point_limit(struct engine_cursor *base, uint32_t skips_max, uint64_t *steps) {
    engine_cursor_limit(self_of(base)->store, skips_max, steps);
    engine_cursor_refresh(self_of(base)->store);
}

static struct engine_cursor *point_create(struct engine *base, enum engine_family family) {
    static const struct engine_cursor_ops ops = {
        .refresh = point_refresh,
        .limit = point_limit,
        .seek = point_seek,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    ASSERT(family == ENGINE_VERSION);
    struct miss_cache *cache = miss_cache_of(base);
    struct engine_cursor *store = engine_point_cursor_create(cache->store, family);
    if (cache->jobs == NULL) { return store; }
    engine_cursor_reach(store, ENGINE_REACH_CACHE);
    struct cursor *self = mem_alloc(sizeof(*self));
    *self = (struct cursor){.base.ops = &ops, .cache = cache, .family = family, .store = store};
    return &self->base;
}

static enum status get(struct engine *base, enum engine_family family, struct slice key,
                       struct buf *out_value) {
    struct miss_cache *self = miss_cache_of(base);
    ASSERT(family != ENGINE_VERSION);
    if (self->jobs == NULL) { return engine_get(self->store, family, key, out_value); }
    struct bytes *records = NULL;
    enum status st = miss_cache__lookup(self, family, key, &records);
    if (st == STATUS_OK) {
        buf_reset(out_value);
        return buf_append(out_value, miss_record_at(bytes_slice(records), 0).value);
    }
    if (st == STATUS_NOT_CACHED) { st = engine_get_cached(self->store, family, key, out_value); }
    if (st == STATUS_NOT_CACHED) { miss_cache__request_lookup(self, family, key); }
    return st;
}

const struct engine_ops miss_cache__ops = {
    .get = get, .cursor_create = scan_create, .point_cursor_create = point_create};
