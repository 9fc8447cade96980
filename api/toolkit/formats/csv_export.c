// SPDX-License-Identifier: Apache-2.0
// Quotes do not stop a spreadsheet from evaluating a cell, but a leading apostrophe does. A
// spreadsheet that expects semicolons also ignores our quotes, and starts new cells inside a value,
// so those positions are escaped too. A plain number such as -5 is no formula, and is left alone.
#include "api/toolkit/formats/csv_export.h"

#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows_internal.h"

#include <ctype.h>
#include <string.h>

const char *const csv_export_names[CSV_EXPORT_COUNT] = {"key", "value", "type", "expires_at",
                                                        "lightcone_base64"};

const char *const csv_export_document_names[CSV_EXPORT_DOCUMENT_COUNT] = {"key", "document",
                                                                          "expires_at"};

// The last column is the key's encoding plus the value's.
enum { BASE64_KEY = 1, TUPLE_KEY = 2, BASE64_VALUE = 3, BASE64_COUNT = 6 };
static const char *const base64_names[BASE64_COUNT] = {"",      "key",  "tuple",
                                                       "value", "both", "tuple+value"};

static bool is_break(uint8_t c) {
    return c == '\t' || c == '\r' || c == '\n';
}

static bool may_start_cell(struct slice text, size_t at) {
    return at == 0 || text.data[at - 1] == ';' || is_break(text.data[at - 1]);
}

// Never looks past the next position that may start a cell, so escaping does not change the answer.
static bool needs_apostrophe(struct slice text, size_t at, bool is_first) {
    static const char *const starts[] = {"=",      "+",      "-",      "@",     "'",
                                         "\uFF1D", "\uFF0B", "\uFF0D", "\uFF20"};
    if (is_first && csv_space_size(slice_make(text.data + at, text.size - at)) > 0) { return true; }
    while (at < text.size && text.data[at] == '"') {
        at++;
    }
    while (at < text.size && text.data[at] == ' ') {
        at++;
    }
    const struct slice rest = slice_make(text.data + at, text.size - at);
    for (size_t i = 0; i < sizeof(starts) / sizeof(starts[0]); i++) {
        if (slice_has_prefix(rest, slice_from_string(starts[i]))) { return true; }
    }
    return false;
}

// --- Writing

static bool is_binary(struct slice bytes) {
    for (size_t i = 0; i < bytes.size; i++) {
        if (bytes.data[i] < ' ' && !is_break(bytes.data[i])) { return true; }
    }
    return !utf8_is_valid(bytes);
}

static size_t skip_digits(struct slice text, size_t at) {
    while (at < text.size && isdigit(text.data[at])) {
        at++;
    }
    return at;
}

static bool has_one_of(struct slice text, size_t at, const char *signs) {
    return at < text.size && text.data[at] != '\0' && strchr(signs, text.data[at]) != NULL;
}

// Matches -5, +1.25 and -1e-9.
static bool is_signed_number(struct slice text) {
    if (!has_one_of(text, 0, "+-")) { return false; }
    size_t start = 1;  // of the last run of digits
    size_t at = skip_digits(text, start);
    if (at > start && has_one_of(text, at, ".")) {
        start = at + 1;
        at = skip_digits(text, start);
    }
    if (at > start && has_one_of(text, at, "eE")) {
        start = at + 1 + has_one_of(text, at + 1, "+-");
        at = skip_digits(text, start);
    }
    return at > start && at == text.size;
}

static void write_text(struct buf *out, struct slice text, bool quoted) {
    if (text.size == 0) { return; }
    quoted = quoted || text.data[text.size - 1] == ' ';
    for (size_t i = 0; i < text.size && !quoted; i++) {
        const uint8_t c = text.data[i];
        quoted = c == '"' || c == ',' || c == ';' || is_break(c);
    }
    if (quoted) { text_add_string(out, "\""); }
    size_t start = 0;
    for (size_t at = is_signed_number(text) ? text.size : 0; at < text.size; at++) {
        const bool escapes = may_start_cell(text, at) && needs_apostrophe(text, at, at == 0);
        if (!escapes && text.data[at] != '"') { continue; }
        text_add(out, slice_make(text.data + start, at - start));
        start = at;
        if (escapes) { text_add_string(out, "'"); }
        if (text.data[at] == '"') { text_add_string(out, "\""); }
    }
    text_add(out, slice_make(text.data + start, text.size - start));
    if (quoted) { text_add_string(out, "\""); }
}

// True only if the text needs no quotes, escapes or base64. It tests 16 bytes at a time.
static bool is_plain(struct slice text) {
    if (text.size == 0 || !isalnum(text.data[0]) || text.data[text.size - 1] == ' ') {
        return false;
    }
    int8_t block __attribute__((vector_size(16)));
    uint64_t found[2] = {0};
    for (size_t at = 0; at < text.size && (found[0] | found[1]) == 0; at += sizeof(block)) {
        if (text.size - at >= sizeof(block)) {
            memcpy(&block, text.data + at, sizeof(block));
        } else {
            memset(&block, 'a', sizeof(block));
            memcpy(&block, text.data + at, text.size - at);
        }
        // Bytes outside ASCII are negative.
        block = (block < ' ') | (block == '"') | (block == ',') | (block == ';');
        memcpy(found, &block, sizeof(found));
    }
    return (found[0] | found[1]) == 0;
}

// Returns whether it used base64, which may itself start with a plus sign.
static bool write_bytes(struct buf *out, struct slice bytes, bool quoted) {
    if (!quoted && is_plain(bytes)) {
        text_add(out, bytes);
        return false;
    }
    if (!is_binary(bytes)) {
        write_text(out, bytes, quoted);
        return false;
    }
    struct buf encoded;
    buf_init(&encoded, TEXT_BUF_MAX);
    text_base64(&encoded, bytes);
    write_text(out, buf_slice(&encoded), quoted);
    buf_deinit(&encoded);
    return true;
}

static size_t write_key(struct buf *out, const struct rows_row *row) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    const bool is_tuple = row->as_tuple && tuple_text_format(row->key, &text);
    const bool is_base64 = write_bytes(out, is_tuple ? buf_slice(&text) : row->key, false);
    buf_deinit(&text);
    return is_tuple ? TUPLE_KEY : (is_base64 ? BASE64_KEY : 0);
}

void csv_export_text(struct buf *out, struct slice text) {
    if (text.size == 0) { text_add_string(out, "\"\""); }
    write_text(out, text, false);
}

void csv_export_header(struct buf *out, char delimiter, bool of_documents) {
    const size_t count = of_documents ? CSV_EXPORT_DOCUMENT_COUNT : CSV_EXPORT_COUNT;
    for (size_t i = 0; i < count; i++) {
        if (i > 0) { text_add(out, slice_make(&delimiter, 1)); }
        text_add_string(out, (of_documents ? csv_export_document_names : csv_export_names)[i]);
    }
}

// Neither a key's text nor JSON has a byte that needs base64.
static void write_document(struct buf *out, char delimiter, const struct rows_row *row) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    document_key_add_text(&key, row->key);
    write_text(out, buf_slice(&key), false);
    buf_deinit(&key);
    text_add(out, slice_make(&delimiter, 1));
    write_text(out, row->value, true);
    text_add(out, slice_make(&delimiter, 1));
    char text[TEXT_SIZE];
    const char *expiry = rows__format_expiry(row, text);
    text_add_string(out, expiry != NULL ? expiry : "");
}

void csv_export_row(struct buf *out, char delimiter, const struct rows_row *row) {
    if (row->is_document) {
        write_document(out, delimiter, row);
        return;
    }
    const size_t start = out->size;
    size_t base64 = write_key(out, row);
    // A spreadsheet that expects another delimiter takes the whole line for one cell. If that
    // starts with a sign, quotes keep the value from continuing a formula.
    const bool starts_with_sign = has_one_of(buf_slice(out), start, "+-");
    text_add(out, slice_make(&delimiter, 1));
    if (write_bytes(out, row->value, starts_with_sign)) { base64 += BASE64_VALUE; }
    char text[TEXT_SIZE];
    const char *type = rows_type_name(row->type);
    const char *expiry = rows__format_expiry(row, text);
    const char *const cells[] = {type != NULL ? type : "", expiry != NULL ? expiry : "",
                                 base64_names[base64]};
    for (size_t i = 0; i < sizeof(cells) / sizeof(cells[0]); i++) {
        text_add(out, slice_make(&delimiter, 1));
        text_add_string(out, cells[i]);
    }
}

// --- Reading

// Keeps an apostrophe that escapes nothing: someone has typed it.
static void read_text(struct buf *out, struct slice cell) {
    if (cell.size == 0) { return; }
    size_t start = 0;
    for (size_t at = 0; at < cell.size; at++) {
        if (cell.data[at] == '\'' && may_start_cell(cell, at) &&
            needs_apostrophe(cell, at + 1, at == 0)) {
            text_add(out, slice_make(cell.data + start, at - start));
            start = at + 1;
        }
    }
    text_add(out, slice_make(cell.data + start, cell.size - start));
}

static enum status read_bytes(struct buf *out, struct slice cell, bool base64,
                              struct buf *scratch) {
    buf_reset(scratch);
    read_text(base64 ? scratch : out, cell);
    return base64 ? text_unbase64(out, text_trim(buf_slice(scratch))) : STATUS_OK;
}

static enum status read_key(struct rows *rows, struct slice cell, size_t encoding,
                            struct err *err) {
    if (encoding == TUPLE_KEY) {
        buf_reset(&rows->scratch);
        read_text(&rows->scratch, cell);
        return tuple_text_parse(buf_slice(&rows->scratch), &rows->key, NULL, err);
    }
    return read_bytes(&rows->key, cell, encoding == BASE64_KEY, &rows->scratch) == STATUS_OK
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, "\"key\" is not valid base64");
}

enum status csv_export_read_document(struct rows *rows, const struct csv_record *record,
                                     struct rows_row *row, struct err *err) {
    buf_reset(&rows->scratch);
    read_text(&rows->scratch, csv_trim(csv_field(record, CSV_EXPORT_KEY)));
    read_text(&rows->value, csv_field(record, CSV_EXPORT_VALUE));
    const enum status st = document_key_parse(buf_slice(&rows->scratch), &rows->key, err);
    const struct slice expiry = csv_trim(csv_field(record, CSV_EXPORT_DOCUMENT_COUNT - 1));
    return st == STATUS_OK && expiry.size > 0 ? rows__parse_expiry(expiry, row, err) : st;
}

enum status csv_export_read(struct rows *rows, const struct slice cells[CSV_EXPORT_COUNT],
                            struct rows_row *row, struct err *err) {
    size_t base64 = 0;
    while (
        !slice_equal(csv_trim(cells[CSV_EXPORT_BASE64]), slice_from_string(base64_names[base64]))) {
        if (++base64 == BASE64_COUNT) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "\"%s\" must be key, value, both, tuple, tuple+value or empty",
                           csv_export_names[CSV_EXPORT_BASE64]);
        }
    }
    const enum status st = read_key(rows, cells[CSV_EXPORT_KEY], base64 % BASE64_VALUE, err);
    if (st != STATUS_OK) { return st; }
    if (read_bytes(&rows->value, cells[CSV_EXPORT_VALUE], base64 >= BASE64_VALUE, &rows->scratch) !=
        STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "\"value\" is not valid base64");
    }
    const struct slice type = csv_trim(cells[CSV_EXPORT_TYPE]);
    const struct slice expiry = csv_trim(cells[CSV_EXPORT_EXPIRES_AT]);
    row->type = rows__parse_type(type);
    if (type.size > 0 && row->type == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unknown type \"%.*s\"", rows__shown(type),
                       (const char *)type.data);
    }
    return expiry.size > 0 ? rows__parse_expiry(expiry, row, err) : STATUS_OK;
}
