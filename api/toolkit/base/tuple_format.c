// SPDX-License-Identifier: Apache-2.0
// Some keys decode but would be written differently, such as a 32-bit float or a padded integer.
// Parsing the text back finds them all, without a list of cases.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "dataplane/codec/tuple.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void add_integer(struct buf *out, const struct tuple_item *item) {
    enum { SAFE_SIZE = 7, SAFE_LEAD_MAX = 0x1f };  // 2^53 - 1
    uint8_t rest[TUPLE_INTEGER_SIZE_MAX];
    char digits[3 * TUPLE_INTEGER_SIZE_MAX + 1] = "";
    char *first = digits + sizeof(digits) - 1;
    const size_t size = item->bytes.size;
    if (size > 0) { memcpy(rest, item->bytes.data, size); }
    for (bool more = true; more;) {
        unsigned remainder = 0;
        more = false;
        for (size_t i = 0; i < size; i++) {
            remainder = remainder << 8 | rest[i];
            rest[i] = (uint8_t)(remainder / 10);
            remainder %= 10;
            more = more || rest[i] != 0;
        }
        *--first = (char)('0' + remainder);
    }
    const bool is_safe =
        size < SAFE_SIZE || (size == SAFE_SIZE && item->bytes.data[0] <= SAFE_LEAD_MAX);
    text_addf(out, is_safe ? "%s%s" : "{\"int\":\"%s%s\"}", item->negative ? "-" : "", first);
}

static void add_double(struct buf *out, double number) {
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%s",
                   isnan(number) ? "NaN" : (number < 0 ? "-Infinity" : "Infinity"));
    for (int digits = DBL_DIG; isfinite(number) && digits <= DBL_DECIMAL_DIG; digits++) {
        (void)snprintf(text, sizeof(text), "%.*g", digits, number);
        if (strtod(text, NULL) == number) { break; }
    }
    text_addf(out, "{\"double\":\"%s\"}", text);
}

static void add_uuid(struct buf *out, struct slice bytes) {
    text_add_string(out, "{\"uuid\":\"");
    for (size_t i = 0; i < bytes.size; i++) {
        text_addf(out, "%s%02x", i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "", bytes.data[i]);
    }
    text_add_string(out, "\"}");
}

static void add_item(struct buf *out, const struct tuple_item *item) {
    static const char *const words[] = {[TUPLE_NULL] = "null",
                                        [TUPLE_OPEN] = "[",
                                        [TUPLE_CLOSE] = "]",
                                        [TUPLE_FALSE] = "false",
                                        [TUPLE_TRUE] = "true"};
    if (item->type != TUPLE_CLOSE && out->data[out->size - 1] != '[') { text_add_string(out, ","); }
    if (item->type == TUPLE_STRING) {
        text_quote(out, item->bytes);
    } else if (item->type == TUPLE_BYTES) {
        text_add_string(out, "{\"bytes\":\"");
        text_hex(out, item->bytes);
        text_add_string(out, "\"}");
    } else if (item->type == TUPLE_INTEGER) {
        add_integer(out, item);
    } else if (item->type == TUPLE_DOUBLE) {
        add_double(out, item->number);
    } else if (item->type == TUPLE_UUID) {
        add_uuid(out, item->bytes);
    } else {
        text_add_string(out, words[item->type]);
    }
}

bool tuple_text_format(struct slice key, struct buf *out) {
    const size_t start = out->size;
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    struct tuple_reader reader = {key, .scratch = &scratch};
    struct tuple_item item;
    enum status st = STATUS_OK;
    text_add_string(out, "[");
    while ((st = tuple_read(&reader, &item)) == STATUS_OK) {
        add_item(out, &item);
    }
    text_add_string(out, "]");
    buf_reset(&scratch);
    const struct slice text = slice_make(out->data + start, out->size - start);
    const bool exact = st == STATUS_NOT_FOUND &&
                       tuple_text_parse(text, &scratch, NULL, NULL) == STATUS_OK &&
                       slice_equal(buf_slice(&scratch), key);
    buf_deinit(&scratch);
    if (!exact) { out->size = start; }
    return exact;
}
