// SPDX-License-Identifier: Apache-2.0
// A zero byte ends a string or a nested tuple. Inside them, a zero byte or a null is followed by
// 0xff, with which no element starts.
#include "dataplane/codec/tuple.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/utf8.h"

#include <stdlib.h>
#include <string.h>

enum {
    CODE_NULL = 0x00,
    CODE_BYTES = 0x01,
    CODE_NESTED = 0x05,
    CODE_ZERO = 0x14,  // an integer adds or subtracts its size, up to SIZE_LONG
    CODE_FLOAT = 0x20,
    CODE_DOUBLE = 0x21,
    CODE_FALSE = 0x26,
    CODE_TRUE = 0x27,
    CODE_UUID = 0x30,
    SIZE_LONG = 9,  // a byte with the real size follows the code
    ALL_BITS = 0xff,
    SIGN_BIT = 0x80,
};

size_t tuple_string_size(struct slice bytes) {
    if (bytes.size == 0 || bytes.data[0] != TUPLE_CODE_STRING) { return 0; }
    for (size_t at = 1; at < bytes.size; at++) {
        const uint8_t *zero = memchr(bytes.data + at, 0, bytes.size - at);
        if (zero == NULL) { break; }
        at = (size_t)(zero - bytes.data) + 1;
        if (at == bytes.size || bytes.data[at] != ALL_BITS) { return at; }
    }
    return 0;
}

// The callers have reserved the room.
static void put(struct buf *out, unsigned byte) {
    uint8_t *at = buf_room(out, 1);
    ASSERT(at != NULL);
    *at = (uint8_t)byte;
    buf_filled(out, 1);
}

static void put_masked(struct buf *out, struct slice bytes, uint8_t mask) {
    for (size_t i = 0; i < bytes.size; i++) {
        put(out, bytes.data[i] ^ mask);
    }
}

// --- Writing

static size_t size_before_zero(struct slice bytes) {
    const uint8_t *zero = bytes.size == 0 ? NULL : memchr(bytes.data, 0, bytes.size);
    return zero != NULL ? (size_t)(zero - bytes.data) : bytes.size;
}

static enum status write_string(struct buf *out, uint8_t code, struct slice bytes) {
    const size_t plain = size_before_zero(bytes);
    size_t size = bytes.size + 2;
    for (size_t i = plain; i < bytes.size; i++) {
        size += bytes.data[i] == 0;
    }
    enum status st = buf_reserve(out, size);
    if (st != STATUS_OK) { return st; }
    put(out, code);
    st = buf_append(out, slice_make(bytes.data, plain));
    for (size_t i = plain; i < bytes.size; i++) {
        put(out, bytes.data[i]);
        if (bytes.data[i] == 0) { put(out, ALL_BITS); }
    }
    put(out, 0);
    return st;
}

static enum status write_integer(struct buf *out, struct slice magnitude, bool negative) {
    while (magnitude.size > 0 && magnitude.data[0] == 0) {
        magnitude = slice_make(magnitude.data + 1, magnitude.size - 1);
    }
    if (magnitude.size > TUPLE_INTEGER_SIZE_MAX) { return STATUS_INVALID_ARGUMENT; }
    const unsigned size = magnitude.size < SIZE_LONG ? (unsigned)magnitude.size : SIZE_LONG;
    const uint8_t mask = negative ? ALL_BITS : 0;
    put(out, negative ? CODE_ZERO - size : CODE_ZERO + size);
    if (size == SIZE_LONG) { put(out, (unsigned)magnitude.size ^ mask); }
    put_masked(out, magnitude, mask);
    return STATUS_OK;
}

static enum status write_double(struct buf *out, double number) {
    const uint64_t sign = UINT64_C(1) << 63;
    uint64_t bits = 0;
    memcpy(&bits, &number, sizeof(bits));
    bits = (bits & sign) != 0 ? ~bits : bits | sign;
    put(out, CODE_DOUBLE);
    for (int shift = 56; shift >= 0; shift -= 8) {
        put(out, (uint8_t)(bits >> shift));
    }
    return STATUS_OK;
}

enum status tuple_write(struct tuple_writer *self, struct tuple_item item) {
    struct buf *out = self->out;
    const enum status st = buf_reserve(out, item.bytes.size + 1 + sizeof(double));
    if (st != STATUS_OK) { return st; }
    switch (item.type) {
    case TUPLE_NULL:
        put(out, CODE_NULL);
        if (self->depth > 0) { put(out, ALL_BITS); }
        break;
    case TUPLE_BYTES:
        return write_string(out, CODE_BYTES, item.bytes);
    case TUPLE_STRING:
        return utf8_is_valid(item.bytes) ? write_string(out, TUPLE_CODE_STRING, item.bytes)
                                         : STATUS_INVALID_ARGUMENT;
    case TUPLE_OPEN:
        self->depth++;
        put(out, CODE_NESTED);
        break;
    case TUPLE_CLOSE:
        ASSERT(self->depth > 0);
        self->depth--;
        put(out, 0);
        break;
    case TUPLE_INTEGER:
        return write_integer(out, item.bytes, item.negative);
    case TUPLE_DOUBLE:
        return write_double(out, item.number);
    case TUPLE_FALSE:
    case TUPLE_TRUE:
        put(out, item.type == TUPLE_TRUE ? CODE_TRUE : CODE_FALSE);
        break;
    case TUPLE_UUID:
        if (item.bytes.size != TUPLE_UUID_SIZE) { return STATUS_INVALID_ARGUMENT; }
        put(out, CODE_UUID);
        put_masked(out, item.bytes, 0);
        break;
    }
    return STATUS_OK;
}

enum status tuple_write_int64(struct tuple_writer *self, int64_t number) {
    const uint64_t magnitude = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    uint8_t bytes[sizeof(magnitude)];
    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(magnitude >> (56 - 8 * i));
    }
    return tuple_write(self, (struct tuple_item){.type = TUPLE_INTEGER,
                                                 .bytes = slice_make(bytes, sizeof(bytes)),
                                                 .negative = number < 0});
}

// --- Reading

// Returns -1 at the end.
static int take(struct tuple_reader *self) {
    if (self->rest.size == 0) { return -1; }
    self->rest.size--;
    return *self->rest.data++;
}

static bool take_escape(struct tuple_reader *self) {
    return self->rest.size > 0 && self->rest.data[0] == ALL_BITS && take(self) >= 0;
}

static bool take_masked(struct tuple_reader *self, size_t size, uint8_t mask) {
    if (self->rest.size < size) { return false; }
    put_masked(self->scratch, slice_make(self->rest.data, size), mask);
    self->rest = slice_make(self->rest.data + size, self->rest.size - size);
    return true;
}

static bool read_string(struct tuple_reader *self) {
    for (int byte; (byte = take(self)) >= 0;) {
        if (byte == 0 && !take_escape(self)) { return true; }
        put(self->scratch, (unsigned)byte);
    }
    return false;
}

static bool read_integer(struct tuple_reader *self, int code) {
    const uint8_t mask = code < CODE_ZERO ? ALL_BITS : 0;
    int size = abs(code - CODE_ZERO);
    if (size == SIZE_LONG) {
        if (self->rest.size == 0) { return false; }
        size = take(self) ^ mask;
    }
    return take_masked(self, (size_t)size, mask);
}

static bool read_float(struct tuple_reader *self, size_t size, double *out) {
    const bool negative = self->rest.size > 0 && (self->rest.data[0] & SIGN_BIT) == 0;
    if (!take_masked(self, size, negative ? ALL_BITS : 0)) { return false; }
    if (!negative) { self->scratch->data[0] ^= SIGN_BIT; }
    uint64_t bits = 0;
    for (size_t i = 0; i < size; i++) {
        bits = bits << 8 | self->scratch->data[i];
    }
    float single = 0;
    memcpy(&single, &(uint32_t){(uint32_t)bits}, sizeof(single));
    memcpy(out, &bits, sizeof(*out));
    if (size == sizeof(single)) { *out = (double)single; }
    return true;
}

static bool read_item(struct tuple_reader *self, int code, struct tuple_item *out) {
    switch (code) {
    case CODE_NULL:
        out->type = self->depth == 0 || take_escape(self) ? TUPLE_NULL : TUPLE_CLOSE;
        self->depth -= out->type == TUPLE_CLOSE;
        return true;
    case CODE_BYTES:
        out->type = TUPLE_BYTES;
        return read_string(self);
    case TUPLE_CODE_STRING:
        out->type = TUPLE_STRING;
        return read_string(self) && utf8_is_valid(buf_slice(self->scratch));
    case CODE_NESTED:
        out->type = TUPLE_OPEN;
        self->depth++;
        return true;
    case CODE_FLOAT:
    case CODE_DOUBLE:
        out->type = TUPLE_DOUBLE;
        return read_float(self, code == CODE_FLOAT ? sizeof(float) : sizeof(double), &out->number);
    case CODE_FALSE:
    case CODE_TRUE:
        out->type = code == CODE_TRUE ? TUPLE_TRUE : TUPLE_FALSE;
        return true;
    case CODE_UUID:
        out->type = TUPLE_UUID;
        return take_masked(self, TUPLE_UUID_SIZE, 0);
    default:
        out->type = TUPLE_INTEGER;
        out->negative = code < CODE_ZERO;
        return abs(code - CODE_ZERO) <= SIZE_LONG && read_integer(self, code);
    }
}

enum status tuple_read(struct tuple_reader *self, struct tuple_item *out) {
    if (self->rest.size == 0) { return self->depth == 0 ? STATUS_NOT_FOUND : STATUS_CORRUPT; }
    buf_reset(self->scratch);
    const enum status st = buf_reserve(self->scratch, self->rest.size);
    if (st != STATUS_OK) { return st; }
    struct tuple_item item = {.type = TUPLE_NULL};
    if (!read_item(self, take(self), &item)) { return STATUS_CORRUPT; }
    item.bytes = buf_slice(self->scratch);
    *out = item;
    return STATUS_OK;
}

bool tuple_item_to_int64(struct tuple_item item, int64_t *out) {
    if (item.type != TUPLE_INTEGER || item.bytes.size > sizeof(*out)) { return false; }
    uint64_t magnitude = 0;
    for (size_t i = 0; i < item.bytes.size; i++) {
        magnitude = magnitude << 8 | item.bytes.data[i];
    }
    if (magnitude > (uint64_t)INT64_MAX + item.negative) { return false; }
    *out = (int64_t)(item.negative ? 0 - magnitude : magnitude);
    return true;
}
