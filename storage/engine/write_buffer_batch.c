// SPDX-License-Identifier: Apache-2.0
// A batch stages its records until they are added to a table. Once it has a range removal or
// exceeds half a table, it spills into a batch of the store, so large batches are not held twice.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/engine/write_buffer_internal.h"

#include <string.h>

// Followed by the key and the value.
struct header {
    uint32_t key_size;
    uint32_t value_size;
    uint8_t family;
    bool removed;
};

struct batch {
    struct engine_batch base;  // first
    struct buf staged;
    uint32_t count;
    size_t cost;
    bool spilled;
    struct engine_batch *direct;
};

static struct batch *self_of(struct engine_batch *base) {
    return (struct batch *)(void *)base;
}

static const struct batch *const_self_of(const struct engine_batch *base) {
    return (const struct batch *)(const void *)base;
}

static struct write_record read_record(const struct batch *self, size_t *offset) {
    struct header header;
    memcpy(&header, self->staged.data + *offset, sizeof(header));
    const uint8_t *key = self->staged.data + *offset + sizeof(header);
    *offset += sizeof(header) + header.key_size + header.value_size;
    return (struct write_record){(enum engine_family)header.family, header.removed,
                                 slice_make(key, header.key_size),
                                 slice_make(key + header.key_size, header.value_size)};
}

void write_buffer__copy_record(struct engine_batch *to, const struct write_record *record) {
    if (record->removed) {
        engine_remove(to, record->family, record->key);
    } else {
        engine_put(to, record->family, record->key, record->value);
    }
}

size_t write_buffer__batch_cost(const struct engine_batch *base) {
    return const_self_of(base)->spilled ? SIZE_MAX : const_self_of(base)->cost;
}

void write_buffer__batch_add_to(const struct engine_batch *base, struct write_table *table) {
    const struct batch *self = const_self_of(base);
    ASSERT(!self->spilled);
    for (size_t offset = 0; offset < self->staged.size;) {
        const struct write_record record = read_record(self, &offset);
        write_table_add(table, &record);
    }
    write_table_publish(table);
}

struct engine_batch *write_buffer__batch_spill(struct engine_batch *base) {
    struct batch *self = self_of(base);
    for (size_t offset = 0; offset < self->staged.size;) {
        const struct write_record record = read_record(self, &offset);
        write_buffer__copy_record(self->direct, &record);
    }
    buf_reset(&self->staged);
    self->spilled = true;
    return self->direct;
}

static void append_reserved(struct buf *buf, struct slice bytes) {
    if (bytes.size > 0) { memcpy(buf->data + buf->size, bytes.data, bytes.size); }
    buf_filled(buf, bytes.size);
}

// The value continues with `tail`. Returns false if the batch has to spill.
static bool stage(struct batch *self, const struct write_record *record, struct slice tail) {
    const size_t value_size = record->value.size + tail.size;
    const size_t size = record->key.size + value_size;
    const size_t cost = self->cost + size + WRITE_TABLE_RECORD_OVERHEAD;
    if (self->spilled || cost > self->staged.size_max ||
        buf_reserve(&self->staged, sizeof(struct header) + size) != STATUS_OK) {
        return false;
    }
    const struct header header = {(uint32_t)record->key.size, (uint32_t)value_size,
                                  (uint8_t)record->family, record->removed};
    append_reserved(&self->staged, slice_make(&header, sizeof(header)));
    append_reserved(&self->staged, record->key);
    append_reserved(&self->staged, record->value);
    append_reserved(&self->staged, tail);
    self->cost = cost;
    self->count++;
    return true;
}

static void ops_put(struct engine_batch *base, enum engine_family family, struct slice key,
                    struct slice head, struct slice tail) {
    const struct write_record record = {family, .key = key, .value = head};
    if (!stage(self_of(base), &record, tail)) {
        engine_put_parts(write_buffer__batch_spill(base), family, key, head, tail);
    }
}

static void ops_remove(struct engine_batch *base, enum engine_family family, struct slice key) {
    const struct write_record record = {family, .removed = true, .key = key};
    if (!stage(self_of(base), &record, SLICE_EMPTY)) {
        engine_remove(write_buffer__batch_spill(base), family, key);
    }
}

static void ops_remove_range(struct engine_batch *base, enum engine_family family,
                             struct slice start, struct slice end) {
    engine_remove_range(write_buffer__batch_spill(base), family, start, end);
}

static void ops_clear(struct engine_batch *base) {
    struct batch *self = self_of(base);
    if (self->spilled) { engine_batch_clear(self->direct); }
    buf_reset(&self->staged);
    self->count = 0;
    self->cost = 0;
    self->spilled = false;
}

static uint32_t ops_count(const struct engine_batch *base) {
    const struct batch *self = const_self_of(base);
    return self->spilled ? engine_batch_count(self->direct) : self->count;
}

static uint64_t ops_size(const struct engine_batch *base) {
    const struct batch *self = const_self_of(base);
    return self->spilled ? engine_batch_size(self->direct) : self->staged.size;
}

static void ops_destroy(struct engine_batch *base) {
    struct batch *self = self_of(base);
    engine_batch_destroy(self->direct);
    buf_deinit(&self->staged);
    mem_free(self);
}

struct engine_batch *write_buffer__batch_create(struct engine *base) {
    static const struct engine_batch_ops ops = {
        .put = ops_put,
        .remove = ops_remove,
        .remove_range = ops_remove_range,
        .clear = ops_clear,
        .count = ops_count,
        .size = ops_size,
        .destroy = ops_destroy,
    };
    const struct write_buffer *buffer = write_buffer__of(base);
    struct batch *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    self->direct = engine_batch_create(buffer->store);
    buf_init(&self->staged, buffer->table_size / 2);
    return &self->base;
}
