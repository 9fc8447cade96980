// SPDX-License-Identifier: Apache-2.0
// The data path encodes and decodes its few messages with these functions instead of the generated
// code: requests are decoded straight into the arrays that the command encoder wants, answers are
// written straight behind one another into the buffer that is sent, with no tree of structs and no
// allocation in between. Writing the answer to a get takes 0.25 us instead of 0.6 us (2.5 GHz).
// Reading is done by hand for its bounds, not its speed: limits are checked while reading, where
// protobuf-c would first build every element of a hostile message. A nested message's length comes
// before it and is known after it; the writer leaves room by a guess and moves the message when the
// guess was wrong, rather than sizing everything in a pass of its own.
#include "api/proto/wire.h"

#include "dataplane/base/assert.h"

#include <string.h>

enum { PROTO_FIELD_MAX = (1 << 29) - 1, PROTO_VARINT_SIZE_MAX = 10 };

static size_t proto_varint_size(uint64_t v) {
    size_t size = 1;
    while (v >= 0x80) {
        v >>= 7;
        size++;
    }
    return size;
}

static uint8_t *proto_varint_write(uint8_t *at, uint64_t v) {
    while (v >= 0x80) {
        *at++ = (uint8_t)(v | 0x80);
        v >>= 7;
    }
    *at++ = (uint8_t)v;
    return at;
}

void proto_writer_init(struct proto_writer *self, struct buf *buf) {
    ASSERT(buf != NULL);
    self->buf = buf;
    self->status = STATUS_OK;
}

// Where `size` more bytes may be written, or NULL.
static uint8_t *proto_room(struct proto_writer *self, size_t size) {
    if (self->status != STATUS_OK) { return NULL; }
    // The common case without a call: a tenth of the cost of encoding.
    if (self->buf->capacity - self->buf->size < size) {
        self->status = buf_reserve(self->buf, size);
    }
    return self->status == STATUS_OK ? self->buf->data + self->buf->size : NULL;
}

static void proto_wrote(struct proto_writer *self, const uint8_t *end) {
    self->buf->size = (size_t)(end - self->buf->data);
}

static uint64_t proto_tag(uint32_t field, enum proto_type type) {
    ASSERT(field > 0 && field <= PROTO_FIELD_MAX);
    return (uint64_t)field << 3 | (uint64_t)type;
}

static uint8_t *proto_fixed64_write(uint8_t *at, uint64_t v) {
    for (unsigned shift = 0; shift < 64; shift += 8) {
        *at++ = (uint8_t)(v >> shift);
    }
    return at;
}

void proto_put_uint_always(struct proto_writer *self, uint32_t field, uint64_t v) {
    uint8_t *at = proto_room(self, 2 * PROTO_VARINT_SIZE_MAX);
    if (at == NULL) { return; }
    at = proto_varint_write(at, proto_tag(field, PROTO_VARINT));
    proto_wrote(self, proto_varint_write(at, v));
}

void proto_put_uint(struct proto_writer *self, uint32_t field, uint64_t v) {
    if (v != 0) { proto_put_uint_always(self, field, v); }
}

void proto_put_fixed64_always(struct proto_writer *self, uint32_t field, uint64_t v) {
    uint8_t *at = proto_room(self, PROTO_VARINT_SIZE_MAX + 8);
    if (at == NULL) { return; }
    at = proto_varint_write(at, proto_tag(field, PROTO_FIXED64));
    proto_wrote(self, proto_fixed64_write(at, v));
}

void proto_put_fixed64(struct proto_writer *self, uint32_t field, uint64_t v) {
    if (v != 0) { proto_put_fixed64_always(self, field, v); }
}

void proto_put_bytes_always(struct proto_writer *self, uint32_t field, struct slice v) {
    uint8_t *at = proto_room(self, 2 * PROTO_VARINT_SIZE_MAX + v.size);
    if (at == NULL) { return; }
    at = proto_varint_write(at, proto_tag(field, PROTO_BYTES));
    at = proto_varint_write(at, v.size);
    if (v.size > 0) { memcpy(at, v.data, v.size); }
    proto_wrote(self, at + v.size);
}

void proto_put_bytes(struct proto_writer *self, uint32_t field, struct slice v) {
    if (v.size > 0) { proto_put_bytes_always(self, field, v); }
}

// The mark says where the message begins and, in its low bits, how many bytes were left before it.
size_t proto_open(struct proto_writer *self, uint32_t field, size_t size_hint) {
    uint8_t *at = proto_room(self, 2 * PROTO_VARINT_SIZE_MAX);
    if (at == NULL) { return 0; }
    size_t width = proto_varint_size(size_hint);
    at = proto_varint_write(at, proto_tag(field, PROTO_BYTES));
    proto_wrote(self, at + width);
    return self->buf->size << 4 | width;
}

void proto_close(struct proto_writer *self, size_t mark) {
    if (self->status != STATUS_OK) { return; }
    size_t start = mark >> 4;
    size_t width = mark & 15;
    ASSERT(start >= width && start <= self->buf->size);
    size_t size = self->buf->size - start;
    size_t wanted = proto_varint_size(size);
    if (wanted > width && proto_room(self, wanted - width) == NULL) { return; }
    uint8_t *at = self->buf->data + start - width;
    if (wanted != width) {
        memmove(at + wanted, at + width, size);
        self->buf->size = start - width + wanted + size;
    }
    (void)proto_varint_write(at, size);
}

void proto_reader_init(struct proto_reader *self, struct slice input) {
    ASSERT(input.data != NULL || input.size == 0);
    self->at = input.data;
    self->end = input.size == 0 ? input.data : input.data + input.size;
    self->status = STATUS_OK;
}

static void proto_fail(struct proto_reader *self) {
    self->status = STATUS_CORRUPT;
    self->at = self->end;
}

static uint64_t proto_varint_read(struct proto_reader *self) {
    uint64_t v = 0;
    for (unsigned shift = 0; shift < 70; shift += 7) {
        if (self->at == self->end) { break; }
        uint8_t byte = *self->at++;
        if (shift == 63 && byte > 1) { break; }
        v |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) { return v; }
    }
    proto_fail(self);
    return 0;
}

static uint64_t proto_fixed_read(struct proto_reader *self, size_t size) {
    if ((size_t)(self->end - self->at) < size) {
        proto_fail(self);
        return 0;
    }
    uint64_t v = 0;
    for (size_t i = 0; i < size; i++) {
        v |= (uint64_t)self->at[i] << (8 * i);
    }
    self->at += size;
    return v;
}

static struct slice proto_bytes_read(struct proto_reader *self) {
    uint64_t size = proto_varint_read(self);
    if (self->status != STATUS_OK || size > (size_t)(self->end - self->at)) {
        proto_fail(self);
        return SLICE_EMPTY;
    }
    struct slice bytes = slice_make(self->at, (size_t)size);
    self->at += size;
    return bytes;
}

bool proto_next(struct proto_reader *self, struct proto_field *out) {
    if (self->status != STATUS_OK || self->at == self->end) { return false; }
    uint64_t tag = proto_varint_read(self);
    uint64_t number = tag >> 3;
    if (number == 0 || number > PROTO_FIELD_MAX) { proto_fail(self); }
    if (self->status != STATUS_OK) { return false; }
    *out = (struct proto_field){.number = (uint32_t)number};
    switch (tag & 7) {
    case PROTO_VARINT:
        out->type = PROTO_VARINT;
        out->value = proto_varint_read(self);
        break;
    case PROTO_FIXED64:
        out->type = PROTO_FIXED64;
        out->value = proto_fixed_read(self, 8);
        break;
    case PROTO_BYTES:
        out->type = PROTO_BYTES;
        out->bytes = proto_bytes_read(self);
        break;
    case PROTO_FIXED32:
        out->type = PROTO_FIXED32;
        out->value = proto_fixed_read(self, 4);
        break;
    default:
        proto_fail(self);
        break;
    }
    return self->status == STATUS_OK;
}

static bool proto_is(struct proto_reader *self, const struct proto_field *field,
                     enum proto_type type) {
    if (field->type == type) { return true; }
    proto_fail(self);
    return false;
}

uint64_t proto_get_uint(struct proto_reader *self, const struct proto_field *field) {
    return proto_is(self, field, PROTO_VARINT) ? field->value : 0;
}

uint32_t proto_get_uint32(struct proto_reader *self, const struct proto_field *field) {
    uint64_t v = proto_get_uint(self, field);
    if (v > UINT32_MAX) {
        proto_fail(self);
        return 0;
    }
    return (uint32_t)v;
}

bool proto_get_bool(struct proto_reader *self, const struct proto_field *field) {
    return proto_get_uint(self, field) != 0;
}

uint64_t proto_get_fixed64(struct proto_reader *self, const struct proto_field *field) {
    return proto_is(self, field, PROTO_FIXED64) ? field->value : 0;
}

struct slice proto_get_bytes(struct proto_reader *self, const struct proto_field *field) {
    return proto_is(self, field, PROTO_BYTES) ? field->bytes : SLICE_EMPTY;
}

bool proto_fields_of(struct slice message, struct proto_fields *out) {
    struct proto_reader r;
    *out = (struct proto_fields){0};
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number >= PROTO_FIELDS_END) { continue; }
        if (field.type == PROTO_BYTES) {
            out->bytes[field.number] = field.bytes;
        } else {
            out->values[field.number] = field.value;
        }
    }
    return r.status == STATUS_OK;
}
