// SPDX-License-Identifier: Apache-2.0
// A batch is kept in its on-disk form: a list of operations, and the concatenated values.
//
//   operation = type u8 | key | value size (put), end key (range removal) or nothing
//   key       = shard | kind | index, all varints
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/seglog/seglog_internal.h"

enum { OP_SIZE_MAX = 1 + 6 * CODEC_VARINT_SIZE_MAX };

static void append(struct buf *buf, struct slice data) {
    if (buf_append(buf, data) != STATUS_OK) { FATAL("out of memory for the Raft log"); }
}

static size_t key_encode(uint8_t *out, struct slice bytes) {
    const struct seglog_key key = seglog_key_parse(bytes);
    size_t size = codec_store_varint(out, key.shard);
    size += codec_store_varint(out + size, key.kind);
    return size + codec_store_varint(out + size, key.index);
}

static struct seglog_key key_decode(struct codec_reader *r) {
    const uint64_t shard = codec_get_varint(r);
    const uint64_t kind = codec_get_varint(r);
    const struct seglog_key key = {shard, (uint32_t)kind, codec_get_varint(r)};
    if (kind >= SEGLOG_KIND_END || (!seglog_key_is_entry(key) && key.index != 0)) { codec_fail(r); }
    return key;
}

bool seglog__op_decode(struct codec_reader *r, struct seglog_op *out) {
    if (codec_remaining(r) == 0) { return false; }
    const uint8_t type = codec_get_u8(r);
    out->type = (enum seglog_op_type)type;
    out->key = key_decode(r);
    out->end = type == SEGLOG_REMOVE_RANGE ? key_decode(r) : seglog_key_next(out->key);
    const uint64_t size = type == SEGLOG_PUT ? codec_get_varint(r) : 0;
    out->size = (uint32_t)size;
    if (type < SEGLOG_PUT || type > SEGLOG_REMOVE_RANGE || size > UINT32_MAX) { codec_fail(r); }
    return r->status == STATUS_OK;
}

static void add(struct engine_batch *base, enum engine_family family, struct slice op) {
    struct seglog_batch *self = (struct seglog_batch *)base;
    ASSERT(family == ENGINE_LOG);
    append(&self->ops, op);
    self->count++;
}

static void batch_put(struct engine_batch *base, enum engine_family family, struct slice key,
                      struct slice head, struct slice tail) {
    struct seglog_batch *self = (struct seglog_batch *)base;
    uint8_t op[OP_SIZE_MAX] = {SEGLOG_PUT};
    size_t size = 1 + key_encode(op + 1, key);
    size += codec_store_varint(op + size, head.size + tail.size);
    add(base, family, slice_make(op, size));
    append(&self->values, head);
    append(&self->values, tail);
}

static void batch_remove(struct engine_batch *base, enum engine_family family, struct slice key) {
    uint8_t op[OP_SIZE_MAX] = {SEGLOG_REMOVE};
    add(base, family, slice_make(op, 1 + key_encode(op + 1, key)));
}

static void batch_remove_range(struct engine_batch *base, enum engine_family family,
                               struct slice start, struct slice end) {
    uint8_t op[OP_SIZE_MAX] = {SEGLOG_REMOVE_RANGE};
    size_t size = 1 + key_encode(op + 1, start);
    size += key_encode(op + size, end);
    add(base, family, slice_make(op, size));
}

static void batch_clear(struct engine_batch *base) {
    struct seglog_batch *self = (struct seglog_batch *)base;
    (void)seglog__scratch(&self->ops, 0);
    (void)seglog__scratch(&self->values, 0);
    self->count = 0;
}

static uint32_t batch_count(const struct engine_batch *base) {
    return ((const struct seglog_batch *)base)->count;
}

static uint64_t batch_size(const struct engine_batch *base) {
    const struct seglog_batch *self = (const struct seglog_batch *)base;
    return self->ops.size + self->values.size;
}

static void batch_destroy(struct engine_batch *base) {
    struct seglog_batch *self = (struct seglog_batch *)base;
    buf_deinit(&self->ops);
    buf_deinit(&self->values);
    mem_free(self);
}

static const struct engine_batch_ops OPS = {
    .put = batch_put,
    .remove = batch_remove,
    .remove_range = batch_remove_range,
    .clear = batch_clear,
    .count = batch_count,
    .size = batch_size,
    .destroy = batch_destroy,
};

struct seglog_batch *seglog__batch_create(void) {
    struct seglog_batch *self = mem_alloc(sizeof(*self));
    self->base.ops = &OPS;
    buf_init(&self->ops, SEGLOG_BUF_SIZE_MAX);
    buf_init(&self->values, SEGLOG_BUF_SIZE_MAX);
    return self;
}
