// SPDX-License-Identifier: Apache-2.0
// Passes every call on to the store. A batch also lists the version keys that it changes, so no
// writer needs to know about the cache. Removals count too: they may uncover an older version.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/engine/engine_fault.h"
#include "storage/spans/spans_internal.h"

enum { CACHE_SIZE_MAX = 2 << 20, ROWS_MIN = 32, IDLE_CHANGES_SIZE_MAX = 256 << 10 };

// --- Batches ---

struct batch {
    struct engine_batch base;  // first
    struct engine_batch *inner;
    struct buf changes;  // no larger than the inner batch
};

static struct batch *batch_of(struct engine_batch *base) {
    return (struct batch *)(void *)base;
}

static void batch_put(struct engine_batch *base, enum engine_family family, struct slice key,
                      struct slice head, struct slice tail) {
    if (family == ENGINE_VERSION) { spans__note(&batch_of(base)->changes, key, SLICE_EMPTY); }
    engine_put_parts(batch_of(base)->inner, family, key, head, tail);
}

static void batch_remove(struct engine_batch *base, enum engine_family family, struct slice key) {
    if (family == ENGINE_VERSION) { spans__note(&batch_of(base)->changes, key, SLICE_EMPTY); }
    engine_remove(batch_of(base)->inner, family, key);
}

static void batch_remove_range(struct engine_batch *base, enum engine_family family,
                               struct slice start, struct slice end) {
    if (family == ENGINE_VERSION) { spans__note(&batch_of(base)->changes, start, end); }
    engine_remove_range(batch_of(base)->inner, family, start, end);
}

static void batch_clear(struct engine_batch *base) {
    struct batch *self = batch_of(base);
    if (self->changes.size > IDLE_CHANGES_SIZE_MAX) {
        buf_deinit(&self->changes);
        buf_init(&self->changes, SIZE_MAX / 2);
    }
    buf_reset(&self->changes);
    engine_batch_clear(self->inner);
}

static uint32_t batch_count(const struct engine_batch *base) {
    return engine_batch_count(((const struct batch *)(const void *)base)->inner);
}

static uint64_t batch_size(const struct engine_batch *base) {
    return engine_batch_size(((const struct batch *)(const void *)base)->inner);
}

static void batch_destroy(struct engine_batch *base) {
    engine_batch_destroy(batch_of(base)->inner);
    buf_deinit(&batch_of(base)->changes);
    mem_free(base);
}

static struct engine_batch *ops_batch_create(struct engine *base) {
    static const struct engine_batch_ops ops = {
        .put = batch_put,
        .remove = batch_remove,
        .remove_range = batch_remove_range,
        .clear = batch_clear,
        .count = batch_count,
        .size = batch_size,
        .destroy = batch_destroy,
    };
    struct batch *self = mem_alloc(sizeof(*self));
    *self = (struct batch){.base.ops = &ops, .inner = engine_batch_create(spans_store(base))};
    buf_init(&self->changes, SIZE_MAX / 2);
    return &self->base;
}

static enum status ops_write(struct engine *base, struct engine_batch *batch, bool sync) {
    ASSERT(batch->ops->put == batch_put);
    struct spans *self = spans__of(base);
    const struct slice changes = buf_slice(&batch_of(batch)->changes);
    const enum status st = engine_write(self->store, batch_of(batch)->inner, sync);
    spans__invalidate(self, changes);
    return st;
}

// --- Unchanged calls ---

static enum status ops_get(struct engine *base, enum engine_family family, struct slice key,
                           struct buf *out_value) {
    return engine_get(spans_store(base), family, key, out_value);
}

static struct engine_cursor *ops_cursor_create(struct engine *base, enum engine_family family) {
    return engine_cursor_create(spans_store(base), family);
}

static struct engine_cursor *ops_point_cursor_create(struct engine *base,
                                                     enum engine_family family) {
    return engine_point_cursor_create(spans_store(base), family);
}

static enum status ops_flush(struct engine *base) {
    return engine_flush(spans_store(base));
}

static uint64_t ops_approximate_size(struct engine *base, enum engine_family family,
                                     struct slice start, struct slice end) {
    return engine_approximate_size(spans_store(base), family, start, end);
}

static void ops_pressure(struct engine *base, struct engine_pressure *out) {
    engine_pressure(spans_store(base), out);
}

static uint32_t ops_debt(struct engine *base) {
    return engine_debt(spans_store(base));
}

static uint32_t ops_memtable_percent(struct engine *base) {
    return engine_memtable_percent(spans_store(base));
}

static bool ops_buffer_is_full(struct engine *base) {
    return engine_buffer_is_full(spans_store(base));
}

static bool ops_take_fault(struct engine *base, struct engine_fault *out) {
    return engine_take_fault(spans_store(base), out);
}

static void ops_set_filters(struct engine *base, struct engine_filters *filters) {
    engine_set_filters(spans_store(base), filters);
}

static void ops_compact(struct engine *base, enum engine_family family, struct slice first,
                        struct slice last) {
    engine_compact(spans_store(base), family, first, last);
}

// --- The engine ---

static void ops_close(struct engine *base) {
    struct spans *self = spans__of(base);
    ASSERT(self->guards == NULL);
    span_set_deinit(&self->set);
    (void)pthread_mutex_destroy(&self->mutex);
    mem_free(self);
}

struct spans *spans__of(struct engine *cache) {
    ASSERT(cache->ops->close == ops_close);
    return (struct spans *)(void *)cache;
}

struct engine *spans_store(struct engine *cache) {
    return spans__of(cache)->store;
}

struct engine *spans_create(struct engine *store) {
    static const struct engine_ops ops = {
        .close = ops_close,
        .get = ops_get,
        .batch_create = ops_batch_create,
        .cursor_create = ops_cursor_create,
        .point_cursor_create = ops_point_cursor_create,
        .write = ops_write,
        .flush = ops_flush,
        .approximate_size = ops_approximate_size,
        .pressure = ops_pressure,
        .debt = ops_debt,
        .memtable_percent = ops_memtable_percent,
        .buffer_is_full = ops_buffer_is_full,
        .take_fault = ops_take_fault,
        .set_filters = ops_set_filters,
        .compact = ops_compact,
    };
    struct spans *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    self->store = store;
    self->limits = (struct spans_limits){CACHE_SIZE_MAX, ROWS_MIN};
    const int rc = pthread_mutex_init(&self->mutex, NULL);
    ASSERT(rc == 0);
    return &self->base;
}
