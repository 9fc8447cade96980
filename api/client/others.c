// SPDX-License-Identifier: Apache-2.0
// struct lc_row has no room for a pointer. Nodes send `others` after the value, so the row stores
// how far the message extends beyond its value, and the fields there are decoded on demand.
#include "api/client/home_state.h"
#include "api/client/homes.h"
#include "api/proto/lightcone.fields.h"

enum status lc__row_set_others(struct lc_row *row, struct slice message) {
    const uint8_t *start = row->value.size > 0 ? row->value.data + row->value.size : message.data;
    size_t size = 0;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        struct proto_fields other;
        const uint8_t *end = message.data + message.size;
        if (field.number == LC_FIELD_HOME_STATE ||
            (field.number == LC_FIELD_STOCK && row->value.size > 0)) {
            size = (size_t)(end - start);
        }
        if (field.number != LC_FIELD_OTHERS) { continue; }
        if (field.type != PROTO_BYTES || field.bytes.data < start ||
            !proto_fields_of(field.bytes, &other)) {
            return STATUS_CORRUPT;
        }
        size = (size_t)(field.bytes.data + field.bytes.size - start);
    }
    if (size == 0) { return r.status; }
    if (size > UINT32_MAX - LC_TAIL_BASE || lc_row_expires_at(row) != 0) { return STATUS_CORRUPT; }
    if (row->value.size == 0) { row->value.data = start; }
    row->end_low = LC_TAIL_BASE + (uint32_t)size;
    return r.status;
}

uint32_t lc_row_others(const struct lc_row *row, struct lc_other *out, uint32_t capacity) {
    const size_t size = lc__row_bytes(row).size - row->value.size;
    if (size == 0) { return 0; }
    uint32_t count = 0;
    struct proto_reader r;
    proto_reader_init(&r, slice_make(row->value.data + row->value.size, size));
    for (struct proto_field field; count < LC_OTHERS_MAX && proto_next(&r, &field);) {
        struct proto_fields other;
        if (field.number != LC_FIELD_OTHERS || !proto_fields_of(field.bytes, &other)) { continue; }
        if (count < capacity) {
            out[count] = (struct lc_other){other.bytes[PB_OTHER_VALUE_VALUE],
                                           (enum lc_merge_type)other.values[PB_OTHER_VALUE_TYPE],
                                           other.bytes[PB_OTHER_VALUE_HOME],
                                           other.values[PB_OTHER_VALUE_TIMESTAMP]};
        }
        count++;
    }
    return count;
}

static bool find_in_tail(const struct lc_row *row, uint32_t number, struct proto_field *out) {
    const size_t size = lc__row_bytes(row).size - row->value.size;
    if (size == 0) { return false; }
    struct proto_reader r;
    proto_reader_init(&r, slice_make(row->value.data + row->value.size, size));
    while (proto_next(&r, out)) {
        if (out->number == number) { return true; }
    }
    return false;
}

bool lc_row_is_stock(const struct lc_row *row) {
    struct proto_field field;
    return find_in_tail(row, LC_FIELD_STOCK, &field) && field.type != PROTO_BYTES &&
           field.value != 0;
}

struct slice lc_row_home_state(const struct lc_row *row) {
    struct proto_field field;
    return find_in_tail(row, LC_FIELD_HOME_STATE, &field) && field.type == PROTO_BYTES
               ? field.bytes
               : SLICE_EMPTY;
}

// struct lc_result cannot grow, and a failed condition has no other use for `limit`.
uint64_t lc_result_stock_elsewhere(const struct lc_result *result) {
    return result->status == STATUS_CONDITION_FAILED ? result->limit : 0;
}
