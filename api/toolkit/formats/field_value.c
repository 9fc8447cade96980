// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/field_value.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv.h"
#include "dataplane/codec/json_scan.h"

#include <ctype.h>

static enum status refuse(struct slice text, const char *expected, struct err *err) {
    ARENA_SCOPE;
    return err_set(err, STATUS_INVALID_ARGUMENT, "expected %s, not \"%s\"", expected,
                   arena_escape(slice_make(text.data, text.size < 40 ? text.size : 40)));
}

static bool take(struct slice *rest, uint8_t sign) {
    if (rest->size == 0 || rest->data[0] != sign) { return false; }
    *rest = slice_make(rest->data + 1, rest->size - 1);
    return true;
}

static struct slice take_digits(struct slice *rest) {
    size_t size = 0;
    while (size < rest->size && isdigit(rest->data[size])) {
        size++;
    }
    const struct slice digits = slice_make(rest->data, size);
    *rest = slice_make(rest->data + size, rest->size - size);
    return digits;
}

// Accepts +7, 007, .5 and the 7.0 of pandas. An integer may not have an exponent, with which a
// spreadsheet shows that it has dropped digits, and 7.000 may mean seven thousand.
static enum status convert_number(bool is_integer, struct slice text, struct buf *out,
                                  struct err *err) {
    struct slice rest = text;
    const bool is_negative = !take(&rest, '+') && take(&rest, '-');
    struct slice whole = take_digits(&rest);
    const struct slice fraction = take(&rest, '.') ? take_digits(&rest) : SLICE_EMPTY;
    const bool has_digits = whole.size + fraction.size > 0;
    while (take(&whole, '0')) {}
    const size_t start = out->size;
    text_add_string(out, is_negative ? "-" : "");
    text_add(out, whole.size > 0 ? whole : SLICE_LITERAL("0"));
    if (is_integer) {
        const bool is_whole = slice_has_prefix(SLICE_LITERAL("00"), fraction) && rest.size == 0;
        return has_digits && is_whole ? STATUS_OK : refuse(text, "an integer such as 1234", err);
    }
    text_add_string(out, fraction.size > 0 ? "." : "");
    text_add(out, fraction);
    const bool may_end = rest.size == 0 || tolower(rest.data[0]) == 'e';
    text_add(out, rest);
    return has_digits && may_end &&
                   json_scan_value(slice_make(out->data + start, out->size - start)).size > 0
               ? STATUS_OK
               : refuse(text, "a number such as 1234.5", err);
}

static enum status convert_boolean(struct slice text, struct buf *out, struct err *err) {
    static const char *const words[][2] = {
        {"false", "true"}, {"f", "t"}, {"no", "yes"}, {"n", "y"}, {"0", "1"}};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        for (size_t value = 0; value < 2; value++) {
            if (!text_is_named(text, words[i][value])) { continue; }
            text_add_string(out, words[0][value]);
            return STATUS_OK;
        }
    }
    return refuse(text, "true or false", err);
}

enum status field_value_convert(enum collection_type type, struct slice text, struct buf *out,
                                struct err *err) {
    if (!utf8_is_valid(text)) { return refuse(text, "UTF-8", err); }
    if (type != COLLECTION_TYPE_STRING) { text = csv_trim(text); }
    if (type == COLLECTION_TYPE_BOOLEAN) { return convert_boolean(text, out, err); }
    if (type != COLLECTION_TYPE_STRING && type != COLLECTION_TYPE_TIME) {
        return convert_number(type != COLLECTION_TYPE_NUMBER, text, out, err);
    }
    json_text_quote(out, text);
    return STATUS_OK;
}

// --- Arrays

// Moves an element of a PostgreSQL array to `out`. Returns false if it is malformed.
static bool take_element(struct slice *rest, struct buf *out, bool *out_is_null) {
    const bool is_quoted = take(rest, '"');
    buf_reset(out);
    while (rest->size > 0 && (is_quoted ? rest->data[0] != '"' : rest->data[0] != ',')) {
        const uint8_t c = rest->data[0];
        if (!is_quoted && (c == '{' || c == '}' || c == '"')) { return false; }
        if (take(rest, '\\') && rest->size == 0) { return false; }
        text_add(out, slice_make(rest->data, 1));
        *rest = slice_make(rest->data + 1, rest->size - 1);
    }
    *out_is_null = !is_quoted && text_is_named(buf_slice(out), "NULL");
    return is_quoted ? take(rest, '"') : out->size > 0;
}

// Returns NOT_FOUND if the text between the braces is malformed.
static enum status convert_elements(enum collection_type type, struct slice rest, struct buf *out,
                                    struct err *err) {
    struct buf element;
    buf_init(&element, TEXT_BUF_MAX);
    enum status st = STATUS_OK;
    for (bool more = rest.size > 0; more && st == STATUS_OK;) {
        bool is_null = false;
        rest = text_trim(rest);
        if (!take_element(&rest, &element, &is_null)) {
            st = STATUS_NOT_FOUND;
        } else if (is_null) {
            text_add_string(out, "null");
        } else {
            st = field_value_convert(type, buf_slice(&element), out, err);
        }
        more = take(&rest, ',');
        text_add_string(out, more ? "," : "");
    }
    buf_deinit(&element);
    return st == STATUS_OK && rest.size > 0 ? STATUS_NOT_FOUND : st;
}

enum status field_value_convert_array(enum collection_type type, struct slice text, struct buf *out,
                                      struct err *err) {
    text = csv_trim(text);
    if (json_kind_of(json_scan_value(text)) == JSON_KIND_ARRAY) {
        document_add_compact(out, text);
        return STATUS_OK;
    }
    enum status st = STATUS_NOT_FOUND;
    if (text.size >= 2 && text.data[0] == '{' && text.data[text.size - 1] == '}') {
        text_add_string(out, "[");
        st = convert_elements(type, slice_make(text.data + 1, text.size - 2), out, err);
        text_add_string(out, "]");
    }
    return st == STATUS_NOT_FOUND ? refuse(text, "an array such as [\"a\",\"b\"] or {a,b}", err)
                                  : st;
}
