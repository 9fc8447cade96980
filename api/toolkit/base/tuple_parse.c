// SPDX-License-Identifier: Apache-2.0
// One grammar covers JSON and what Python and Node.js print for a tuple, because people paste all
// three. Jansson cannot help: it has no integers beyond 64 bits.
#include "api/toolkit/base/args.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "dataplane/codec/tuple.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { DEPTH_MAX = 100, NAME_SIZE = 8 };

struct parser {
    struct slice text;
    size_t at;
    struct tuple_writer writer;
    struct buf token;     // the last word, or the content of the last string
    struct buf bytes;     // decoded from the token
    const char *problem;  // of the first failure
};

static bool fail(struct parser *self, const char *problem) {
    if (self->problem == NULL) { self->problem = problem; }
    return false;
}

// Skips whitespace. Returns 0 at the end.
static uint8_t peek(struct parser *self) {
    while (self->at < self->text.size && isspace(self->text.data[self->at])) {
        self->at++;
    }
    return self->at < self->text.size ? self->text.data[self->at] : 0;
}

static bool accept(struct parser *self, uint8_t sign) {
    const bool found = peek(self) == sign;
    self->at += found;
    return found;
}

static bool is_quote(uint8_t c) {
    return c == '"' || c == '\'';
}

static void add_byte(struct buf *out, uint32_t byte) {
    text_add(out, slice_make(&(uint8_t){(uint8_t)byte}, 1));
}

// --- Tokens

static bool take_hex(struct parser *self, size_t count, uint32_t *out) {
    char digits[9] = "";
    for (size_t i = 0; i < count; i++, self->at++) {
        if (self->at == self->text.size || !isxdigit(self->text.data[self->at])) { return false; }
        digits[i] = (char)self->text.data[self->at];
    }
    *out = (uint32_t)strtoul(digits, NULL, 16);
    return true;
}

// A lone surrogate becomes invalid UTF-8, which the encoder rejects.
static bool take_code_point(struct parser *self, size_t digits) {
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    uint32_t code = 0;
    uint32_t low = 0;
    if (!take_hex(self, digits, &code) || code > 0x10ffff) { return false; }
    const struct slice rest = slice_make(self->text.data + self->at, self->text.size - self->at);
    if (code >> 10 == 0xd800 >> 10 && slice_has_prefix(rest, SLICE_LITERAL("\\u"))) {
        self->at += 2;
        if (!take_hex(self, 4, &low) || low >> 10 != 0xdc00 >> 10) { return false; }
        code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
    }
    int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    add_byte(&self->token, leads[more] | code >> 6 * more);
    while (more-- > 0) {
        add_byte(&self->token, 0x80 | (code >> 6 * more & 0x3f));
    }
    return true;
}

static bool take_escape(struct parser *self, bool is_bytes) {
    static const char letters[] = "\\'\"/bfnrt";
    static const char meanings[] = "\\'\"/\b\f\n\r\t";
    const uint8_t c = self->at < self->text.size ? self->text.data[self->at++] : 0;
    const char *letter = c != 0 ? strchr(letters, c) : NULL;
    uint32_t byte = 0;
    if (letter != NULL) {
        byte = (uint8_t)meanings[letter - letters];
    } else if (!is_bytes) {
        return (c == 'x' || c == 'u' || c == 'U') &&
               take_code_point(self, c == 'x' ? 2 : (c == 'u' ? 4 : 8));
    } else if (c != 'x' || !take_hex(self, 2, &byte)) {
        return false;
    }
    add_byte(&self->token, byte);
    return true;
}

static bool take_string(struct parser *self, bool is_bytes) {
    const uint8_t quote = self->text.data[self->at++];
    buf_reset(&self->token);
    while (self->at < self->text.size) {
        const uint8_t c = self->text.data[self->at++];
        if (c == quote) { return true; }
        if (c != '\\') {
            add_byte(&self->token, c);
        } else if (!take_escape(self, is_bytes)) {
            return fail(self, "invalid escape sequence");
        }
    }
    return fail(self, "missing closing quote");
}

static const char *take_word(struct parser *self) {
    buf_reset(&self->token);
    for (; self->at < self->text.size; self->at++) {
        const uint8_t c = self->text.data[self->at];
        if (!isalnum(c) && c != '+' && c != '-' && c != '.') { break; }
        add_byte(&self->token, c);
    }
    return text_string(&self->token);
}

// Takes a word or a string without a NUL. Returns NULL after a failure.
static const char *take_scalar(struct parser *self) {
    if (!is_quote(peek(self))) { return take_word(self); }
    const char *text = take_string(self, false) ? text_string(&self->token) : NULL;
    return text != NULL && strlen(text) == self->token.size ? text : NULL;
}

// --- Elements

static bool emit(struct parser *self, struct tuple_item item, const char *problem) {
    return tuple_write(&self->writer, item) == STATUS_OK || fail(self, problem);
}

static bool emit_plain(struct parser *self, enum tuple_type type) {
    return emit(self, (struct tuple_item){.type = type}, "it is too long");
}

// Node.js prints a BigInt with an n.
static bool is_integer(const char *text) {
    text += text[0] == '-';
    const size_t digits = strspn(text, "0123456789");
    return digits > 0 && text[digits + (text[digits] == 'n')] == '\0';
}

static bool emit_integer(struct parser *self, const char *text) {
    uint8_t magnitude[TUPLE_INTEGER_SIZE_MAX] = {0};
    const char *digits = text + (text[0] == '-');
    if (!is_integer(text)) { return fail(self, "invalid integer"); }
    if (digits[0] == '0' && isdigit((uint8_t)digits[1])) {
        return fail(self, "an integer has a leading zero; remove it, or quote the string");
    }
    size_t used = 0;
    for (; isdigit((uint8_t)*digits); digits++) {
        unsigned carry = (unsigned)(*digits - '0');
        for (size_t i = 1; i <= used || carry != 0; i++, carry >>= 8) {
            if (i > sizeof(magnitude)) { return fail(self, "an integer exceeds 255 bytes"); }
            carry += 10U * magnitude[sizeof(magnitude) - i];
            magnitude[sizeof(magnitude) - i] = (uint8_t)carry;
            used = i > used ? i : used;
        }
    }
    const struct slice bytes = slice_make(magnitude + sizeof(magnitude) - used, used);
    return emit(self, (struct tuple_item){TUPLE_INTEGER, bytes, .negative = text[0] == '-'},
                "it is too long");
}

// strtod alone would also accept hexadecimal, and turn an overflow into infinity.
static bool emit_double(struct parser *self, const char *text, const char *problem) {
    const bool is_special = args_is_choice("inf|-inf|nan|Infinity|-Infinity|NaN", text);
    char *end = NULL;
    const double number = strtod(text, &end);
    if (!is_special && (end == text || *end != '\0' || !isfinite(number) ||
                        text[strspn(text, "0123456789+-.eE")] != '\0')) {
        return fail(self, problem);
    }
    return emit(self, (struct tuple_item){TUPLE_DOUBLE, .number = number}, problem);
}

static bool emit_hex(struct parser *self, enum tuple_type type, const char *text) {
    const char *problem = type == TUPLE_UUID ? "invalid UUID" : "bytes must be hexadecimal";
    buf_reset(&self->bytes);
    for (; *text != '\0'; text += 2) {
        text += type == TUPLE_UUID && *text == '-';
        if (*text == '\0' ||
            text_unhex(&self->bytes, (char[]){text[0], text[1], '\0'}) != STATUS_OK) {
            return fail(self, problem);
        }
    }
    return emit(self, (struct tuple_item){type, .bytes = buf_slice(&self->bytes)}, problem);
}

// {"uuid": "..."}, after its opening brace.
static bool take_tagged(struct parser *self) {
    static const char problem[] = "an object must have one field: bytes, double, int or uuid";
    char name[NAME_SIZE];
    const char *text = take_scalar(self);
    if (text == NULL || !args_is_choice("bytes|double|int|uuid", text)) {
        return fail(self, problem);
    }
    memcpy(name, text, strlen(text) + 1);
    text = accept(self, ':') ? take_scalar(self) : NULL;
    if (text == NULL || !accept(self, '}')) { return fail(self, problem); }
    if (strcmp(name, "int") == 0) { return emit_integer(self, text); }
    if (strcmp(name, "double") == 0) { return emit_double(self, text, "invalid double"); }
    return emit_hex(self, strcmp(name, "uuid") == 0 ? TUPLE_UUID : TUPLE_BYTES, text);
}

static bool take_quoted(struct parser *self, enum tuple_type type) {
    return take_string(self, type == TUPLE_BYTES) &&
           emit(self, (struct tuple_item){type, .bytes = buf_slice(&self->token)},
                "a string is not valid UTF-8");
}

static bool take_element(struct parser *self) {
    if (is_quote(peek(self))) { return take_quoted(self, TUPLE_STRING); }
    if (accept(self, '{')) { return take_tagged(self); }
    const char *word = take_word(self);
    if (args_is_choice("null|None", word)) { return emit_plain(self, TUPLE_NULL); }
    if (args_is_choice("true|True", word)) { return emit_plain(self, TUPLE_TRUE); }
    if (args_is_choice("false|False", word)) { return emit_plain(self, TUPLE_FALSE); }
    if (strcmp(word, "b") == 0 && is_quote(peek(self))) { return take_quoted(self, TUPLE_BYTES); }
    if (strcmp(word, "UUID") == 0 && accept(self, '(')) {
        const char *text = take_scalar(self);
        return text != NULL && accept(self, ')') ? emit_hex(self, TUPLE_UUID, text)
                                                 : fail(self, "invalid UUID");
    }
    return is_integer(word) ? emit_integer(self, word)
                            : emit_double(self, word, "expected a quoted string or a number");
}

static bool take_tuple(struct parser *self) {
    uint8_t closers[DEPTH_MAX];
    size_t depth = 0;
    do {
        const uint8_t c = peek(self);
        if (c == '(' || c == '[') {
            if (depth == DEPTH_MAX) { return fail(self, "it is nested too deeply"); }
            if (depth > 0 && !emit_plain(self, TUPLE_OPEN)) { return false; }
            closers[depth++] = c == '(' ? ')' : ']';
            self->at++;
            continue;
        }
        if (depth == 0) { return fail(self, "expected ( or ["); }
        if (accept(self, closers[depth - 1])) {
            if (--depth == 0) { break; }
            if (!emit_plain(self, TUPLE_CLOSE)) { return false; }
        } else if (!take_element(self)) {
            return false;
        }
        if (!accept(self, ',') && peek(self) != closers[depth - 1]) {
            return fail(self, "expected a comma or the closing bracket");
        }
    } while (depth > 0);
    return true;
}

enum status tuple_text_parse(struct slice text, struct buf *out_key, size_t *out_size,
                             struct err *err) {
    const size_t before = out_key->size;
    struct parser self = {text, .writer = {.out = out_key}};
    buf_init(&self.token, TEXT_BUF_MAX);
    buf_init(&self.bytes, TEXT_BUF_MAX);
    bool ok = take_tuple(&self) && (out_key->size > before || fail(&self, "it is empty"));
    if (ok && out_size == NULL) {
        (void)peek(&self);
        ok = self.at == text.size || fail(&self, "unexpected text after the closing bracket");
    }
    buf_deinit(&self.token);
    buf_deinit(&self.bytes);
    if (ok && out_size != NULL) { *out_size = self.at; }
    if (ok) { return STATUS_OK; }
    out_key->size = before;
    return err_set(err, STATUS_INVALID_ARGUMENT, "invalid tuple: %s (near byte %zu)", self.problem,
                   self.at);
}

bool tuple_text_is_valid(struct slice text) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    const bool ok = tuple_text_opens(text) && tuple_text_parse(text, &key, NULL, NULL) == STATUS_OK;
    buf_deinit(&key);
    return ok;
}
