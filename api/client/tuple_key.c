// SPDX-License-Identifier: Apache-2.0
// The public face of tuple.h, without its growable buffers.
#include "api/client/lightcone_tuple.h"
#include "dataplane/codec/tuple.h"

#include <string.h>

static void add(struct lc_tuple *self, struct tuple_item item) {
    if (self->status != STATUS_OK) { return; }
    struct buf encoded;
    // The writer may reserve a little more than it needs.
    buf_init(&encoded, (size_t)2 * LC_TUPLE_SIZE_MAX);
    self->status = tuple_write(&(struct tuple_writer){.out = &encoded}, item);
    if (self->status == STATUS_OK && encoded.size > LC_TUPLE_SIZE_MAX - self->size) {
        self->status = STATUS_RESOURCE_EXHAUSTED;
    }
    if (self->status == STATUS_OK) {
        memcpy(self->data + self->size, encoded.data, encoded.size);
        self->size += encoded.size;
    }
    buf_deinit(&encoded);
}

void lc_tuple_add_string(struct lc_tuple *self, struct slice text) {
    add(self, (struct tuple_item){TUPLE_STRING, .bytes = text});
}

void lc_tuple_add_bytes(struct lc_tuple *self, struct slice bytes) {
    add(self, (struct tuple_item){TUPLE_BYTES, .bytes = bytes});
}

void lc_tuple_add_integer(struct lc_tuple *self, int64_t number) {
    uint8_t digits[sizeof(number)];
    size_t first = sizeof(digits);
    for (uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number; rest > 0;
         rest >>= 8) {
        digits[--first] = (uint8_t)rest;
    }
    add(self, (struct tuple_item){TUPLE_INTEGER,
                                  .bytes = slice_make(digits + first, sizeof(digits) - first),
                                  .negative = number < 0});
}

enum status lc_tuple_key(const struct lc_tuple *self, struct slice *out_key) {
    if (self->status == STATUS_OK) { *out_key = slice_make(self->data, self->size); }
    return self->status;
}

static enum status element_of(const struct tuple_item *item, struct lc_element *out) {
    const struct slice bytes = item->bytes;
    if ((item->type == TUPLE_STRING || item->type == TUPLE_BYTES) &&
        bytes.size < sizeof(out->data)) {
        *out = (struct lc_element){
            item->type == TUPLE_STRING ? LC_ELEMENT_STRING : LC_ELEMENT_BYTES, .size = bytes.size};
        if (bytes.size > 0) { memcpy(out->data, bytes.data, bytes.size); }
        return STATUS_OK;
    }
    int64_t integer = 0;
    if (!tuple_item_to_int64(*item, &integer)) { return STATUS_NOT_SUPPORTED; }
    *out = (struct lc_element){LC_ELEMENT_INTEGER, .integer = integer};
    return STATUS_OK;
}

enum status lc_tuple_get(struct slice key, uint32_t index, struct lc_element *out) {
    struct buf scratch;
    buf_init(&scratch, key.size + 1);
    struct tuple_reader reader = {key, .scratch = &scratch};
    struct tuple_item item;
    enum status st = STATUS_OK;
    for (uint64_t passed = 0; st == STATUS_OK && passed < index; passed += reader.depth == 0) {
        st = tuple_read(&reader, &item);
    }
    if (st == STATUS_OK) { st = tuple_read(&reader, &item); }
    if (st == STATUS_OK) { st = element_of(&item, out); }
    buf_deinit(&scratch);
    return st;
}
