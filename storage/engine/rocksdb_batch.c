// SPDX-License-Identifier: Apache-2.0
// A batch is RocksDB's own write batch: what is put is copied once, into the bytes that become the
// WAL record. Key and value are first joined with their prefix in a scratch that the batch keeps;
// the C API's vectored put would allocate two C++ vectors a call instead.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "storage/engine/rocksdb_internal.h"

#include <string.h>

struct rocksdb_batch {
    struct engine_batch base;
    rocksdb_writebatch_t *batch;
    struct rocksdb_scratch key;
    struct rocksdb_scratch other;  // a value in parts, or the end of a range
    struct buf ranges;             // that it deletes
};

static struct rocksdb_batch *self_of(struct engine_batch *base) {
    return (struct rocksdb_batch *)(void *)base;
}

rocksdb_writebatch_t *rocksdb_engine__batch(const struct engine_batch *base) {
    return ((const struct rocksdb_batch *)(const void *)base)->batch;
}

struct slice rocksdb_engine__batch_ranges(const struct engine_batch *base) {
    return buf_slice(&((const struct rocksdb_batch *)(const void *)base)->ranges);
}

static struct slice join(struct rocksdb_scratch *scratch, struct slice head, struct slice tail) {
    if (tail.size == 0) { return head; }
    rocksdb_scratch__reserve(scratch, head.size + tail.size);
    if (head.size > 0) { memcpy(scratch->data, head.data, head.size); }
    memcpy(scratch->data + head.size, tail.data, tail.size);
    return slice_make(scratch->data, head.size + tail.size);
}

static void ops_put(struct engine_batch *base, enum engine_family family, struct slice key,
                    struct slice head, struct slice tail) {
    struct rocksdb_batch *self = self_of(base);
    const struct slice full = rocksdb_scratch__key(&self->key, family, key);
    const struct slice value = join(&self->other, head, tail);
    rocksdb_writebatch_put(self->batch, (const char *)full.data, full.size,
                           value.size > 0 ? (const char *)value.data : "", value.size);
}

static void ops_remove(struct engine_batch *base, enum engine_family family, struct slice key) {
    struct rocksdb_batch *self = self_of(base);
    const struct slice full = rocksdb_scratch__key(&self->key, family, key);
    rocksdb_writebatch_delete(self->batch, (const char *)full.data, full.size);
}

static void ops_remove_range(struct engine_batch *base, enum engine_family family,
                             struct slice start, struct slice end) {
    ASSERT(start.size > 0);
    ASSERT(slice_compare(start, end) < 0);
    struct rocksdb_batch *self = self_of(base);
    const struct slice low = rocksdb_scratch__key(&self->key, family, start);
    const struct slice high = rocksdb_scratch__key(&self->other, family, end);
    struct codec_writer w;
    codec_writer_init(&w, &self->ranges);
    codec_put_slice(&w, low);
    codec_put_slice(&w, high);
    if (w.status != STATUS_OK) { FATAL("out of memory for a range deletion"); }
    rocksdb_writebatch_delete_range(self->batch, (const char *)low.data, low.size,
                                    (const char *)high.data, high.size);
}

static uint32_t ops_count(const struct engine_batch *base) {
    return (uint32_t)rocksdb_writebatch_count(rocksdb_engine__batch(base));
}

static uint64_t ops_size(const struct engine_batch *base) {
    size_t size = 0;
    (void)rocksdb_writebatch_data(rocksdb_engine__batch(base), &size);
    return size;
}

// A cleared batch keeps its capacity, so a large one is replaced.
static void ops_clear(struct engine_batch *base) {
    enum { KEPT_SIZE_MAX = 1 << 20 };
    struct rocksdb_batch *self = self_of(base);
    if (ops_size(base) > KEPT_SIZE_MAX) {
        rocksdb_writebatch_destroy(self->batch);
        self->batch = rocksdb_writebatch_create();
    }
    rocksdb_writebatch_clear(self->batch);
    buf_reset(&self->ranges);
}

static void ops_destroy(struct engine_batch *base) {
    struct rocksdb_batch *self = self_of(base);
    rocksdb_writebatch_destroy(self->batch);
    rocksdb_scratch__deinit(&self->key);
    rocksdb_scratch__deinit(&self->other);
    buf_deinit(&self->ranges);
    mem_free(self);
}

struct engine_batch *rocksdb_engine__batch_create(struct engine *base) {
    static const struct engine_batch_ops ops = {
        .put = ops_put,
        .remove = ops_remove,
        .remove_range = ops_remove_range,
        .clear = ops_clear,
        .count = ops_count,
        .size = ops_size,
        .destroy = ops_destroy,
    };
    ASSERT(base != NULL);
    struct rocksdb_batch *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    buf_init(&self->ranges, BYTES_SIZE_MAX);
    self->batch = rocksdb_writebatch_create();
    return &self->base;
}
