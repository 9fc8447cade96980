// SPDX-License-Identifier: Apache-2.0
// The cursor reads the parts between the cached gaps one by one. Each part gets its own cursor of
// the store, whose upper bound keeps RocksDB out of the next gap.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/skip_cache_internal.h"

enum { STEPS_MIN = 32, KEY_SIZE_MAX = 1 << 20 };

struct cursor {
    struct engine_cursor base;  // first
    struct skip_cache *cache;
    enum engine_family family;
    enum engine_reach reach;
    struct bytes *end;
    struct engine_cursor *part;  // may be NULL
    struct bytes *part_end;
    uint64_t steps;     // left for this part
    struct buf target;  // the current move looks for the first key from here on
    bool valid;
    enum status status;
};

static struct cursor *self_of(struct engine_cursor *base) {
    return (struct cursor *)(void *)base;
}

static const struct cursor *const_self_of(const struct engine_cursor *base) {
    return (const struct cursor *)(const void *)base;
}

static void set_target(struct cursor *self, struct slice key, struct slice suffix) {
    buf_reset(&self->target);
    if (buf_append(&self->target, key) != STATUS_OK ||
        buf_append(&self->target, suffix) != STATUS_OK) {
        FATAL("out of memory for a key");
    }
}

static void close_part(struct cursor *self) {
    if (self->part != NULL) { engine_cursor_destroy(self->part); }
    bytes_unref(self->part_end);
}

static void open_part(struct cursor *self, struct slice end) {
    if (self->part != NULL && slice_equal(end, bytes_slice(self->part_end))) { return; }
    close_part(self);
    self->part_end = bytes_copy(end);
    self->steps = max_u64(self->cache->steps, STEPS_MIN);
    self->part = engine_cursor_create_limited(self->cache->store, self->family, end, &self->steps);
    if (self->reach != ENGINE_REACH_DISK) { engine_cursor_reach(self->part, self->reach); }
}

// Takes the result of a move within the part. Returns true if it continues in the next part.
static bool leaves_part(struct cursor *self, uint64_t steps_before) {
    const struct slice end = bytes_slice(self->part_end);
    const bool found = engine_cursor_valid(self->part);
    self->cache->steps -= min_u64(self->cache->steps, steps_before - self->steps);
    self->valid = found && slice_compare(engine_cursor_key(self->part), end) < 0;
    self->status = found ? STATUS_OK : engine_cursor_status(self->part);
    if (self->status == STATUS_NOT_CACHED) {
        const struct skip_range rest = {self->family, buf_slice(&self->target), end};
        self->status = skip_cache__search(self->cache, rest);
    }
    return !self->valid && self->status == STATUS_OK;
}

static void ops_seek(struct engine_cursor *base, struct slice key) {
    struct cursor *self = self_of(base);
    ASSERT(self->end != NULL);
    for (;; key = bytes_slice(self->part_end)) {
        struct skip_range range = {self->family, key, bytes_slice(self->end)};
        self->valid = false;
        self->status = skip_cache__narrow(self->cache, &range);
        if (self->status != STATUS_OK || slice_compare(range.start, range.end) >= 0) { return; }
        set_target(self, range.start, SLICE_EMPTY);
        open_part(self, range.end);
        const uint64_t steps = self->steps;
        engine_cursor_seek(self->part, buf_slice(&self->target));
        if (!leaves_part(self, steps)) { return; }
    }
}

static void ops_next(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    ASSERT(self->valid);
    set_target(self, engine_cursor_key(self->part), SLICE_LITERAL("\0"));
    const uint64_t steps = self->steps;
    engine_cursor_next(self->part);
    if (leaves_part(self, steps)) { ops_seek(base, bytes_slice(self->part_end)); }
}

static void ops_bound(struct engine_cursor *base, struct slice end) {
    ASSERT(self_of(base)->end == NULL);
    self_of(base)->end = bytes_copy(end);
}

static void ops_reach(struct engine_cursor *base, enum engine_reach reach) {
    self_of(base)->reach = reach;
}

static bool ops_valid(const struct engine_cursor *base) {
    return const_self_of(base)->valid;
}

static struct slice ops_key(const struct engine_cursor *base) {
    return engine_cursor_key(const_self_of(base)->part);
}

static struct slice ops_value(const struct engine_cursor *base) {
    return engine_cursor_value(const_self_of(base)->part);
}

static enum status ops_status(const struct engine_cursor *base) {
    return const_self_of(base)->status;
}

static void ops_destroy(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    close_part(self);
    bytes_unref(self->end);
    buf_deinit(&self->target);
    mem_free(self);
}

struct engine_cursor *skip_cache__cursor_create(struct engine *base, enum engine_family family) {
    static const struct engine_cursor_ops ops = {
        .bound = ops_bound,
        .reach = ops_reach,
        .seek = ops_seek,
        .next = ops_next,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    struct skip_cache *cache = (struct skip_cache *)(void *)base;
    if (cache->jobs == NULL) { return engine_cursor_create(cache->store, family); }
    struct cursor *self = mem_alloc(sizeof(*self));
    *self = (struct cursor){.base.ops = &ops, .cache = cache, .family = family};
    buf_init(&self->target, KEY_SIZE_MAX);
    return &self->base;
}
