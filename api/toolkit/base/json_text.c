// SPDX-License-Identifier: Apache-2.0
// Jansson validates and converts all that is not plain. Plain strings bypass it, for speed.
#include "api/toolkit/base/json_text.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/text.h"

#include <string.h>

enum { FLAGS = JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL };

// Returns the place of the first quote, backslash or control character from `at` on.
static size_t pass_plain(struct slice text, size_t at) {
    for (uint64_t found[2]; at + sizeof(found) <= text.size; at += sizeof(found)) {
        uint8_t __attribute__((vector_size(sizeof(found)))) bytes;
        memcpy(&bytes, text.data + at, sizeof(bytes));
        const int8_t __attribute__((vector_size(sizeof(found)))) special =
            (bytes == '"') | (bytes == '\\') | (bytes < ' ');
        memcpy(found, &special, sizeof(found));
        if ((found[0] | found[1]) != 0) { break; }
    }
    while (at < text.size && text.data[at] != '"' && text.data[at] != '\\' &&
           text.data[at] >= ' ') {
        at++;
    }
    return at;
}

static size_t scalar_span(struct slice text) {
    for (size_t at = 1; at < text.size; at++) {
        if (strchr(" \t\r\n,]}", text.data[at]) != NULL) { return at; }
    }
    return 0;
}

size_t json_text_span(struct slice text) {
    if (text.size == 0 || strchr("\"{[", text.data[0]) == NULL) { return scalar_span(text); }
    size_t depth = 0;
    uint8_t before = ',';
    for (size_t at = 0; at < text.size; at++) {
        const uint8_t c = text.data[at];
        if (c == '"') {
            at = pass_plain(text, at + 1);
            while (at < text.size && text.data[at] == '\\') {
                at = pass_plain(text, at + 2);
            }
            if (at >= text.size) { return 0; }
            if (text.data[at] != '"') { return at + 1; }
        } else if (c == '{' || c == '[') {
            if (strchr(",:[", before) == NULL) { return at + 1; }
            depth++;
        } else if (c == '}' || c == ']') {
            depth--;
        }
        if (depth == 0) { return at + 1; }
        if (!json_text_is_blank(c)) { before = c; }
    }
    return 0;
}

// Jansson rejects \u0000 in a field name, although it is valid. Parses a copy with \u0001 instead.
static json_t *load_without_nul(struct slice text, json_error_t *error) {
    const struct slice nul = SLICE_LITERAL("\\u0000");
    struct buf copy;
    buf_init(&copy, TEXT_BUF_MAX);
    text_add(&copy, text);
    for (size_t at = 0; at + nul.size <= copy.size; at++) {
        if (memcmp(copy.data + at, nul.data, nul.size) == 0) { copy.data[at + nul.size - 1] = '1'; }
    }
    json_t *value = json_loadb((const char *)copy.data, copy.size, FLAGS, error);
    buf_deinit(&copy);
    return value;
}

enum status json_text_check(struct slice text, struct err *err) {
    json_error_t error;
    json_t *value = json_loadb((const char *)text.data, text.size, FLAGS, &error);
    if (value == NULL && json_error_code(&error) == json_error_null_byte_in_key) {
        value = load_without_nul(text, &error);
    }
    if (value == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "invalid JSON: %s (column %d)", error.text,
                       error.column);
    }
    json_decref(value);
    return STATUS_OK;
}

static bool unquote_plain(struct buf *out, struct slice string) {
    for (size_t at = 1; at < string.size;) {
        const size_t end = pass_plain(string, at);
        text_add(out, slice_make(string.data + at, end - at));
        if (end + 1 >= string.size) {
            return end < string.size && string.data[end] == '"' && utf8_is_valid(string);
        }
        const uint8_t next = string.data[end + 1];
        if (string.data[end] != '\\' || (next != '"' && next != '\\' && next != 'n')) { break; }
        text_add(out, next == 'n' ? SLICE_LITERAL("\n") : slice_make(&next, 1));
        at = end + 2;
    }
    return false;
}

bool json_text_unquote(struct buf *out, struct slice string) {
    const size_t before = out->size;
    if (string.size == 0 || string.data[0] != '"') { return false; }
    if (unquote_plain(out, string)) { return true; }
    out->size = before;
    json_t *value = json_loadb((const char *)string.data, string.size, FLAGS, NULL);
    if (value == NULL) { return false; }
    text_add(out, slice_make(json_string_value(value), json_string_length(value)));
    json_decref(value);
    return true;
}

static int add_dumped(const char *text, size_t size, void *ctx) {
    text_add(ctx, slice_make(text, size));
    return 0;
}

void json_text_quote(struct buf *out, struct slice text) {
    if (pass_plain(text, 0) == text.size) {
        text_add_string(out, "\"");
        text_add(out, text);
        text_add_string(out, "\"");
        return;
    }
    json_t *value = json_stringn((const char *)text.data, text.size);
    (void)json_text_dump(out, value, JSON_ENCODE_ANY);
    json_decref(value);
}

bool json_text_dump(struct buf *out, const json_t *value, size_t flags) {
    return json_dump_callback(value, add_dumped, out, flags) == 0;
}

json_t *json_text_encoded(struct slice bytes, void (*encode)(struct buf *, struct slice)) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    encode(&text, bytes);
    json_t *json = json_string(text_string(&text));
    buf_deinit(&text);
    return json;
}

json_t *json_text_escaped(struct slice bytes) {
    ARENA_SCOPE;
    return json_string(arena_escape(bytes));
}

const char *json_text_member(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}
