// SPDX-License-Identifier: Apache-2.0
// The string functions of json_scan.h. A lone surrogate decodes to the three bytes that UTF-8 would
// give it, so that it compares unequal to all Unicode text.
#include "dataplane/base/hex.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/json_internal.h"
#include "dataplane/codec/json_scan.h"

#include <string.h>

static const char ESCAPED[] = "\"\\\b\f\n\r\t/";
static const char LETTERS[] = "\"\\bfnrt/";

// Yields the content of a string as runs of plain bytes and single decoded escapes.
struct decoder {
    const uint8_t *at, *end;
    bool has_lone_surrogate;
    uint8_t character[4];
};

static struct decoder decoder_make(struct slice string) {
    return (struct decoder){.at = string.data + 1, .end = string.data + string.size - 1};
}

static uint32_t read_hex(const uint8_t *at) {
    uint32_t code = 0;
    for (int i = 0; i < 4; i++) {
        code = code << 4 | (uint32_t)(at[i] <= '9' ? at[i] - '0' : (at[i] | 0x20) - 'a' + 10);
    }
    return code;
}

static uint32_t read_escape(struct decoder *self) {
    const uint8_t letter = self->at[1];
    self->at += 2;
    if (letter != 'u') { return (uint8_t)ESCAPED[strchr(LETTERS, letter) - LETTERS]; }
    const uint32_t code = read_hex(self->at);
    self->at += 4;
    if (code >> 10 == 0xd800 >> 10 && self->end - self->at >= 6 && self->at[0] == '\\' &&
        self->at[1] == 'u' && read_hex(self->at + 2) >> 10 == 0xdc00 >> 10) {
        self->at += 6;
        return 0x10000 + ((code & 0x3ff) << 10 | (read_hex(self->at - 4) & 0x3ff));
    }
    self->has_lone_surrogate |= code >= 0xd800 && code <= 0xdfff;
    return code;
}

// Returns an empty slice at the end.
static struct slice decoder_next(struct decoder *self) {
    const uint8_t *const start = self->at;
    if (start == self->end) { return SLICE_EMPTY; }
    if (*start != '\\') {
        const uint8_t *escape = memchr(start, '\\', (size_t)(self->end - start));
        self->at = escape != NULL ? escape : self->end;
        return slice_make(start, (size_t)(self->at - start));
    }
    static const uint8_t LEADS[] = {0, 0, 0xc0, 0xe0, 0xf0};
    uint32_t code = read_escape(self);
    const size_t size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (size_t i = size - 1; i > 0; i--, code >>= 6) {
        self->character[i] = (uint8_t)(0x80 | (code & 0x3f));
    }
    self->character[0] = (uint8_t)(LEADS[size] | code);
    return slice_make(self->character, size);
}

static struct slice without_first(struct slice bytes, size_t size) {
    return slice_make(bytes.data + size, bytes.size - size);
}

enum status json_unquote(struct buf *out, struct slice string) {
    const size_t before = out->size;
    struct decoder decoder = decoder_make(string);
    enum status st = STATUS_OK;
    for (struct slice run; st == STATUS_OK && (run = decoder_next(&decoder)).size > 0;) {
        st = decoder.has_lone_surrogate ? STATUS_INVALID_ARGUMENT : buf_append(out, run);
    }
    if (st != STATUS_OK) { out->size = before; }
    return st;
}

bool json_content_is(struct slice string, struct slice text) {
    struct decoder decoder = decoder_make(string);
    for (struct slice run; (run = decoder_next(&decoder)).size > 0;) {
        if (!slice_has_prefix(text, run)) { return false; }
        text = without_first(text, run.size);
    }
    return text.size == 0;
}

int json_content_compare(struct slice a, struct slice b) {
    struct decoder left = decoder_make(a);
    struct decoder right = decoder_make(b);
    for (a = b = SLICE_EMPTY;;) {
        if (a.size == 0) { a = decoder_next(&left); }
        if (b.size == 0) { b = decoder_next(&right); }
        const size_t size = min_u64(a.size, b.size);
        if (size == 0) { return (a.size > 0) - (b.size > 0); }
        const int order = memcmp(a.data, b.data, size);
        if (order != 0) { return order; }
        a = without_first(a, size);
        b = without_first(b, size);
    }
}

static enum status quote_byte(struct buf *out, uint8_t byte) {
    const char *known = memchr(ESCAPED, byte, sizeof(ESCAPED) - 1);
    char escape[] = "\\u00XX";
    if (known != NULL) {
        escape[1] = LETTERS[known - ESCAPED];
        return buf_append(out, slice_make(escape, 2));
    }
    (void)hex_format(&byte, 1, escape + 4);
    return buf_append(out, slice_make(escape, 6));
}

enum status json_quote(struct buf *out, struct slice text) {
    const size_t before = out->size;
    enum status st = buf_append(out, SLICE_LITERAL("\""));
    while (st == STATUS_OK && text.size > 0) {
        const size_t plain =
            (size_t)(json__skip_plain(text.data, text.data + text.size, false) - text.data);
        st = plain > 0 ? buf_append(out, slice_make(text.data, plain))
                       : quote_byte(out, text.data[0]);
        text = without_first(text, max_u64(plain, 1));
    }
    if (st == STATUS_OK) { st = buf_append(out, SLICE_LITERAL("\"")); }
    if (st != STATUS_OK) { out->size = before; }
    return st;
}
