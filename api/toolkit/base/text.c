// SPDX-License-Identifier: Apache-2.0
// Escapes are bytes (\xNN), not code points: keys and values are byte strings, and a form that can
// be typed back must not depend on whether they happen to be UTF-8. Besides the C0 and C1 controls
// the bidirectional controls are escaped, because a stored value could otherwise rearrange the line
// that an operator reads.
#include "api/toolkit/base/text.h"

#include "dataplane/base/assert.h"
#include "dataplane/hlc/hlc.h"

#include <openssl/evp.h>
#include <unistr.h>
#include <uniwidth.h>

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static_assert((int)TEXT_SIZE >= (int)HLC_TEXT_SIZE, "a timestamp fits");

void text_add(struct buf *out, struct slice more) {
    if (buf_append(out, more) != STATUS_OK) {
        FATAL("out of memory: cannot allocate %zu bytes", more.size);
    }
}

void text_add_string(struct buf *out, const char *text) {
    text_add(out, slice_from_string(text));
}

const char *text_string(struct buf *text) {
    text_add(text, slice_make("", 1));
    text->size--;
    return (const char *)text->data;
}

void text_addf(struct buf *out, const char *format, ...) {
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ASSERT(size >= 0);
    size_t kept = (size_t)size < sizeof(text) ? (size_t)size : sizeof(text) - 1;
    text_add(out, slice_make(text, kept));
}

// --- Characters

static uint32_t code_point(struct slice in, size_t size) {
    ucs4_t v = 0;
    (void)u8_mbtouc(&v, in.data, size);
    return v;
}

static bool is_printable(uint32_t character) {
    bool control = character < 0x20 || (character >= 0x7f && character <= 0x9f);
    bool turns = (character >= 0x200e && character <= 0x200f) || character == 0x61c ||
                 (character >= 0x2028 && character <= 0x202e) ||
                 (character >= 0x2066 && character <= 0x2069) || character == 0xfeff;
    return !control && !turns;
}

size_t text_columns(struct slice in) {
    return (size_t)u8_width(in.data, in.size, "UTF-8");
}

bool text_is_named(struct slice text, const char *name) {
    return text.size == strlen(name) && strncasecmp((const char *)text.data, name, text.size) == 0;
}

// --- Escapes

static void escape_byte(struct buf *out, uint8_t byte) {
    switch (byte) {
    case '\n':
        text_add_string(out, "\\n");
        return;
    case '\t':
        text_add_string(out, "\\t");
        return;
    case '\r':
        text_add_string(out, "\\r");
        return;
    default:
        text_addf(out, "\\x%02x", byte);
        return;
    }
}

static void escape_character(struct buf *out, struct slice character, enum text_mode mode) {
    uint8_t first = character.data[0];
    if (first == '\\') {
        text_add_string(out, mode == TEXT_LINE ? "\\\\" : "\\");
    } else if (mode == TEXT_BLOCK && (first == '\n' || first == '\t')) {
        text_add(out, character);
    } else if (is_printable(code_point(character, character.size))) {
        text_add(out, character);
    } else {
        for (size_t i = 0; i < character.size; i++) {
            escape_byte(out, character.data[i]);
        }
    }
}

void text_escape(struct buf *out, struct slice in, enum text_mode mode) {
    while (in.size > 0) {
        size_t size = utf8_character(in);
        if (size == 0) {
            escape_byte(out, in.data[0]);
            size = 1;
        } else {
            escape_character(out, slice_make(in.data, size), mode);
        }
        in = slice_make(in.data + size, in.size - size);
    }
}

void text_quote(struct buf *out, struct slice in) {
    text_add_string(out, "\"");
    for (size_t size; in.size > 0; in = slice_make(in.data + size, in.size - size)) {
        size = utf8_character(in);
        ASSERT(size > 0);
        const uint32_t character = code_point(in, size);
        if (character == '"' || character == '\\') { text_add_string(out, "\\"); }
        if (is_printable(character)) {
            text_add(out, slice_make(in.data, size));
        } else {
            text_addf(out, "\\u%04" PRIx32, character);
        }
    }
    text_add_string(out, "\"");
}

void text_add_json(struct buf *out, struct slice in) {
    size_t start = 0;
    for (size_t size, at = 0; at < in.size; at += size) {
        size = 1;
        if (in.data[at] < 0x7f) { continue; }
        const struct slice rest = slice_make(in.data + at, in.size - at);
        size = utf8_character(rest);
        ASSERT(size > 0);
        if (is_printable(code_point(rest, size))) { continue; }
        text_add(out, slice_make(in.data + start, at - start));
        text_addf(out, "\\u%04" PRIx32, code_point(rest, size));
        start = at + size;
    }
    text_add(out, slice_make(in.data + start, in.size - start));
}

static int hex_digit(char c) {
    if (c >= '0' && c <= '9') { return c - '0'; }
    if (c >= 'a' && c <= 'f') { return c - 'a' + 10; }
    if (c >= 'A' && c <= 'F') { return c - 'A' + 10; }
    return -1;
}

// *text stands behind a backslash; moves it behind the escape. -1: not an escape.
static int read_escape(const char **text) {
    char c = *(*text)++;
    switch (c) {
    case 'n':
        return '\n';
    case 't':
        return '\t';
    case 'r':
        return '\r';
    case '\\':
        return '\\';
    case 'x': {
        int high = hex_digit((*text)[0]);
        int low = high < 0 ? -1 : hex_digit((*text)[1]);
        if (low < 0) { return -1; }
        *text += 2;
        return high << 4 | low;
    }
    default:
        return -1;
    }
}

enum status text_unescape(struct buf *out, const char *text, struct err *err) {
    while (*text != '\0') {
        size_t plain = strcspn(text, "\\");
        text_add(out, slice_make(text, plain));
        text += plain;
        if (*text == '\0') { break; }
        const char *at = text++;
        int byte = read_escape(&text);
        if (byte < 0) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "\"%.4s\" is not a valid escape sequence; use \\\\ for a backslash, \\xNN "
                "for a byte",
                at);
        }
        const uint8_t single = (uint8_t)byte;
        text_add(out, slice_make(&single, 1));
    }
    return STATUS_OK;
}

bool text_has_letter_escape(const char *text) {
    for (text = strchr(text, '\\'); text != NULL && text[1] != '\0';
         text = strchr(text + 2, '\\')) {
        if (strchr("tnr", text[1]) != NULL) { return true; }
    }
    return false;
}

// --- Base64 and hexadecimal

static uint8_t *reserve(struct buf *out, size_t size) {
    if (size > INT_MAX || buf_reserve(out, size) != STATUS_OK) {
        FATAL("out of memory: cannot allocate %zu bytes", size);
    }
    return out->data + out->size;
}

void text_base64(struct buf *out, struct slice in) {
    uint8_t *to = reserve(out, (in.size + 2) / 3 * 4 + 1);
    out->size += (size_t)EVP_EncodeBlock(to, in.data, (int)in.size);
}

// OpenSSL counts padding as data and takes it anywhere. It also ignores the bits below the padding,
// which must be zero, or two texts would mean the same bytes.
enum status text_unbase64(struct buf *out, struct slice in) {
    if (in.size == 0) { return STATUS_OK; }
    if (in.size % 4 != 0) { return STATUS_INVALID_ARGUMENT; }
    const uint8_t *last = in.data + in.size - 4;
    const int padding = (last[2] == '=') + (last[3] == '=');
    const size_t size = in.size / 4 * 3;
    uint8_t *to = reserve(out, size);
    if (memchr(in.data, '=', in.size - 4) != NULL ||
        EVP_DecodeBlock(to, in.data, (int)in.size) != (int)size) {
        return STATUS_INVALID_ARGUMENT;
    }
    uint8_t canonical[5];
    (void)EVP_EncodeBlock(canonical, to + size - 3, 3 - padding);
    if (memcmp(canonical, last, 4) != 0) { return STATUS_INVALID_ARGUMENT; }
    out->size += size - (size_t)padding;
    return STATUS_OK;
}

void text_hex(struct buf *out, struct slice in) {
    for (size_t i = 0; i < in.size; i++) {
        text_addf(out, "%02x", in.data[i]);
    }
}

enum status text_unhex(struct buf *out, const char *text) {
    for (; text[0] != '\0'; text += 2) {
        int high = hex_digit(text[0]);
        int low = high < 0 ? -1 : hex_digit(text[1]);
        if (low < 0) { return STATUS_INVALID_ARGUMENT; }
        const uint8_t byte = (uint8_t)(high << 4 | low);
        text_add(out, slice_make(&byte, 1));
    }
    return STATUS_OK;
}

// --- Numbers

char *text_format_mib(uint64_t mib, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "%" PRIu64 " MiB", mib);
    return mib < 1024 ? out : units_format_size(mib << 20, out);
}

char *text_format_count(uint64_t v, char out[TEXT_SIZE]) {
    char digits[24];
    int count = snprintf(digits, sizeof(digits), "%" PRIu64, v);
    size_t at = 0;
    for (int i = 0; i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0) { out[at++] = ' '; }
        out[at++] = digits[i];
    }
    out[at] = '\0';
    return out;
}

char *text_format_offset(int64_t us, char out[TEXT_SIZE]) {
    out[0] = us < 0 ? '-' : '+';
    (void)units_format_duration((us < 0 ? -(uint64_t)us : (uint64_t)us) * 1000, out + 1);
    return out;
}

char *text_format_retention(uint64_t ms, char out[TEXT_SIZE]) {
    return ms == 0 ? memcpy(out, "forever", sizeof("forever")) : units_format(ms, UNITS_MS, out);
}

char *text_format_timestamp(uint64_t timestamp, char out[TEXT_SIZE]) {
    if (timestamp == 0) {
        (void)snprintf(out, TEXT_SIZE, "-");
        return out;
    }
    char text[HLC_TEXT_SIZE];
    (void)snprintf(out, TEXT_SIZE, "%s", hlc_format((struct hlc_ts){timestamp}, text));
    return out;
}

// --- Numbers that are typed

enum status text_parse_i64(const char *text, int64_t *out) {
    char *end = NULL;
    const char *digits = text[0] == '-' || text[0] == '+' ? text + 1 : text;
    if (digits[0] < '0' || digits[0] > '9') { return STATUS_INVALID_ARGUMENT; }
    errno = 0;
    long long number = strtoll(text, &end, 10);
    if (*end != '\0' || errno == ERANGE) { return STATUS_INVALID_ARGUMENT; }
    *out = number;
    return STATUS_OK;
}

char *text_format_duration(uint64_t ns, char out[TEXT_SIZE]) {
    return units_format_duration(ns, out);
}

char *text_format_size(uint64_t size, char out[TEXT_SIZE]) {
    return units_format_size(size, out);
}

enum status text_parse_duration(const char *text, uint64_t *out_us) {
    const struct units_range range = {UNITS_US, 0, UINT64_MAX, .needs_unit = true};
    const bool one_integer = strpbrk(text + strspn(text, "0123456789"), "0123456789") == NULL;
    return one_integer ? units_parse(text, range, out_us, NULL) : STATUS_INVALID_ARGUMENT;
}
