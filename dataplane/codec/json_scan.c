// SPDX-License-Identifier: Apache-2.0
// The scanner is one loop over values, with a bit per open container that tells an object from an
// array. Each lookup follows the members along its path as they open, and steps back as they end,
// so a later duplicate simply overwrites the answer.
#include "dataplane/codec/json_scan.h"

#include "dataplane/base/mem.h"
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_internal.h"

#include <string.h>

enum { INLINE_LEVELS = 256 };

// As a lookup's `name_size`: its value has begun, and no deeper member can match.
#define CAPTURING SIZE_MAX

struct parser {
    struct json_scan *scan;
    const uint8_t *end;
    const uint8_t *failed_at;
    size_t depth;
    size_t matched;  // how many of the open members lie on some lookup's path
    uint8_t *is_object;
    size_t levels;  // the number of bits there
    uint8_t inline_bits[INLINE_LEVELS / 8];
};

const char *json_cause_text(enum json_cause cause) {
    static const char *const TEXTS[] = {
        [JSON_CAUSE_NONE] = "no error",
        [JSON_CAUSE_TRUNCATED] = "unexpected end of text",
        [JSON_CAUSE_VALUE] = "expected a value",
        [JSON_CAUSE_NAME] = "expected a member name in double quotes",
        [JSON_CAUSE_COLON] = "expected a colon",
        [JSON_CAUSE_COMMA] = "expected a comma or a closing bracket",
        [JSON_CAUSE_NUMBER] = "invalid number",
        [JSON_CAUSE_CONTROL] = "unescaped control character in a string",
        [JSON_CAUSE_ESCAPE] = "invalid escape",
        [JSON_CAUSE_UTF8] = "invalid UTF-8",
        [JSON_CAUSE_TRAILING] = "unexpected text after the value",
        [JSON_CAUSE_TOO_DEEP] = "nested too deeply",
    };
    return TEXTS[cause];
}

// --- Tokens. Each function returns the position after its token, or NULL.

static const uint8_t *fail(struct parser *self, const uint8_t *at, enum json_cause cause) {
    self->scan->cause = at == self->end ? JSON_CAUSE_TRUNCATED : cause;
    self->failed_at = at;
    return NULL;
}

static inline bool is_digit(uint8_t c) {
    return c >= '0' && c <= '9';
}

// `at` follows the backslash.
static const uint8_t *scan_escape(struct parser *self, const uint8_t *at) {
    if (at == self->end || *at == 0 || strchr("\"\\/bfnrtu", *at) == NULL) {
        return fail(self, at, JSON_CAUSE_ESCAPE);
    }
    for (int digits = *at++ == 'u' ? 4 : 0; digits > 0; digits--, at++) {
        if (at == self->end || !(is_digit(*at) || ((*at | 0x20) >= 'a' && (*at | 0x20) <= 'f'))) {
            return fail(self, at, JSON_CAUSE_ESCAPE);
        }
    }
    return at;
}

// A character that the end of the text cuts short counts as truncation, for readers of streams.
static const uint8_t *scan_non_ascii(struct parser *self, const uint8_t *at) {
    while (at < self->end && *at >= 0x80) {
        const size_t left = (size_t)(self->end - at);
        const size_t size = utf8_character(slice_make(at, left));
        if (size == 0) {
            const size_t needed = *at >= 0xf0 ? 4 : *at >= 0xe0 ? 3 : *at >= 0xc0 ? 2 : 1;
            const bool is_cut = left < needed && self->end[-1] >= 0x80;
            return fail(self, is_cut ? self->end : at, JSON_CAUSE_UTF8);
        }
        at += size;
    }
    return at;
}

static inline const uint8_t *scan_string(struct parser *self, const uint8_t *at,
                                         bool *out_has_escape) {
    for (at++; at != NULL;) {
        at = json__skip_plain(at, self->end, true);
        if (at == self->end || *at < ' ') { return fail(self, at, JSON_CAUSE_CONTROL); }
        if (*at == '"') { return at + 1; }
        *out_has_escape |= *at == '\\';
        at = *at == '\\' ? scan_escape(self, at + 1) : scan_non_ascii(self, at);
    }
    return NULL;
}

static inline const uint8_t *scan_digits(struct parser *self, const uint8_t *at) {
    if (at == self->end || !is_digit(*at)) { return fail(self, at, JSON_CAUSE_NUMBER); }
    do {
        at++;
    } while (at < self->end && is_digit(*at));
    return at;
}

static const uint8_t *scan_number(struct parser *self, const uint8_t *at) {
    const uint8_t *const end = self->end;
    const uint8_t *const first = at + (*at == '-');
    at = scan_digits(self, first);
    if (at == NULL) { return NULL; }
    if (*first == '0' && at > first + 1) { return fail(self, first + 1, JSON_CAUSE_NUMBER); }
    if (at < end && *at == '.') { at = scan_digits(self, at + 1); }
    if (at != NULL && at < end && (*at | 0x20) == 'e') {
        at++;
        at = scan_digits(self, at + (at < end && (*at == '+' || *at == '-')));
    }
    return at;
}

static const uint8_t *scan_word(struct parser *self, const uint8_t *at, const char *word) {
    for (; *word != '\0'; word++, at++) {
        if (at == self->end || *at != (uint8_t)*word) { return fail(self, at, JSON_CAUSE_VALUE); }
    }
    return at;
}

static inline const uint8_t *scan_scalar(struct parser *self, const uint8_t *at) {
    bool has_escape = false;
    if (*at == '"') { return scan_string(self, at, &has_escape); }
    if (*at == '-' || is_digit(*at)) { return scan_number(self, at); }
    return scan_word(self, at, *at == 't' ? "true" : *at == 'f' ? "false" : "null");
}

// --- Lookups

static void lookup_aim(struct json_lookup *lookup, size_t name_at) {
    size_t end = name_at;
    while (end < lookup->path.size && lookup->path.data[end] != '.') {
        end++;
    }
    lookup->name_at = name_at;
    lookup->name_size = end - name_at;
}

static bool lookup_wants(const struct json_lookup *lookup, struct slice name, bool has_escape) {
    if (lookup->name_size == 0) { return name.size == 2; }
    if (has_escape ? lookup->name_size == CAPTURING : lookup->name_size != name.size - 2) {
        return false;
    }
    const struct slice wanted = slice_make(lookup->path.data + lookup->name_at, lookup->name_size);
    return has_escape ? json_content_is(name, wanted)
                      : memcmp(name.data + 1, wanted.data, wanted.size) == 0;
}

static void member_begins(struct parser *self, struct slice name, bool has_escape,
                          const uint8_t *value) {
    for (size_t i = 0; i < self->scan->lookup_count; i++) {
        struct json_lookup *lookup = &self->scan->lookups[i];
        if (lookup->level + 1 != self->depth || !lookup_wants(lookup, name, has_escape)) {
            continue;
        }
        const size_t next = lookup->name_at + lookup->name_size + 1;
        const bool is_last = next > lookup->path.size;
        lookup->level = self->matched = self->depth;
        lookup->value = lookup->rest = SLICE_EMPTY;
        if (!is_last && *value != '[') {
            lookup_aim(lookup, next);
            continue;
        }
        lookup->value.data = value;
        lookup->name_size = CAPTURING;
        if (!is_last) {
            lookup->rest = slice_make(lookup->path.data + next, lookup->path.size - next);
        }
    }
}

static void member_ends(struct parser *self, const uint8_t *at) {
    for (size_t i = 0; i < self->scan->lookup_count; i++) {
        struct json_lookup *lookup = &self->scan->lookups[i];
        if (lookup->level != self->depth) { continue; }
        size_t name_at = lookup->name_at;
        if (lookup->name_size == CAPTURING) {
            lookup->value.size = (size_t)(at - lookup->value.data);
        } else {
            do {
                name_at--;
            } while (name_at > 0 && lookup->path.data[name_at - 1] != '.');
        }
        lookup->level--;
        lookup_aim(lookup, name_at);
    }
    self->matched--;
}

// --- Structure

// Passes a name and its colon, and returns the start of the value.
static inline const uint8_t *scan_name(struct parser *self, const uint8_t *name) {
    if (name == self->end || *name != '"') { return fail(self, name, JSON_CAUSE_NAME); }
    bool has_escape = false;
    const uint8_t *const name_end = scan_string(self, name, &has_escape);
    if (name_end == NULL) { return NULL; }
    const uint8_t *at = json__skip_blanks(name_end, self->end);
    if (at == self->end || *at != ':') { return fail(self, at, JSON_CAUSE_COLON); }
    at = json__skip_blanks(at + 1, self->end);
    if (self->depth == self->matched + 1 && at < self->end) {
        member_begins(self, slice_make(name, (size_t)(name_end - name)), has_escape, at);
    }
    return at;
}

static void push(struct parser *self, bool is_object) {
    if (self->depth == self->levels) {
        uint8_t *bits = mem_alloc_array(2, self->levels / 8);
        memcpy(bits, self->is_object, self->levels / 8);
        if (self->is_object != self->inline_bits) { mem_free(self->is_object); }
        self->is_object = bits;
        self->levels *= 2;
    }
    uint8_t *byte = &self->is_object[self->depth / 8];
    const unsigned bit = 1U << (self->depth % 8);
    *byte = (uint8_t)(is_object ? *byte | bit : *byte & ~bit);
    self->depth++;
}

// Descends from the start of a value until a scalar or an empty container has ended.
static inline const uint8_t *descend(struct parser *self, const uint8_t *at) {
    while (at != NULL) {
        if (at == self->end) { return fail(self, at, JSON_CAUSE_VALUE); }
        const bool is_object = *at == '{';
        if (!is_object && *at != '[') { return scan_scalar(self, at); }
        if (self->scan->depth_max != 0 && self->depth == self->scan->depth_max) {
            return fail(self, at, JSON_CAUSE_TOO_DEEP);
        }
        at = json__skip_blanks(at + 1, self->end);
        if (at < self->end && *at == (is_object ? '}' : ']')) { return at + 1; }
        push(self, is_object);
        if (is_object) { at = scan_name(self, at); }
    }
    return NULL;
}

// Ascends from the end of a value to the start of the next, or to the end of the outermost.
static inline const uint8_t *ascend(struct parser *self, const uint8_t *at) {
    for (; self->depth > 0; self->depth--, at++) {
        if (self->matched == self->depth) { member_ends(self, at); }
        const size_t top = self->depth - 1;
        const bool is_object = (self->is_object[top / 8] >> (top % 8) & 1) != 0;
        at = json__skip_blanks(at, self->end);
        if (at < self->end && *at == ',') {
            at = json__skip_blanks(at + 1, self->end);
            return is_object ? scan_name(self, at) : at;
        }
        if (at == self->end || *at != (is_object ? '}' : ']')) {
            return fail(self, at, JSON_CAUSE_COMMA);
        }
    }
    return at;
}

enum status json_scan(struct json_scan *self, struct slice text) {
    if (text.size == 0) { text = SLICE_LITERAL(""); }
    struct parser parser = {.scan = self, .end = text.data + text.size, .levels = INLINE_LEVELS};
    parser.is_object = parser.inline_bits;
    for (size_t i = 0; i < self->lookup_count; i++) {
        self->lookups[i] = (struct json_lookup){.path = self->lookups[i].path};
        lookup_aim(&self->lookups[i], 0);
    }
    const uint8_t *const start = json__skip_blanks(text.data, parser.end);
    const uint8_t *at = start;
    do {
        at = descend(&parser, at);
        if (at != NULL) { at = ascend(&parser, at); }
    } while (at != NULL && parser.depth > 0);
    if (parser.is_object != parser.inline_bits) { mem_free(parser.is_object); }
    if (at != NULL && !self->is_prefix && json__skip_blanks(at, parser.end) != parser.end) {
        at = fail(&parser, json__skip_blanks(at, parser.end), JSON_CAUSE_TRAILING);
    }
    if (at == NULL) {
        self->offset = (size_t)(parser.failed_at - text.data);
        return STATUS_INVALID_ARGUMENT;
    }
    self->cause = JSON_CAUSE_NONE;
    self->value = slice_make(start, (size_t)(at - start));
    for (size_t i = 0; *start == '[' && i < self->lookup_count; i++) {
        self->lookups[i].value = self->value;
        self->lookups[i].rest = self->lookups[i].path;
    }
    return STATUS_OK;
}

struct slice json_scan_value(struct slice text) {
    struct json_scan scan = {0};
    return json_scan(&scan, text) == STATUS_OK ? scan.value : SLICE_EMPTY;
}

// --- Values that have been validated

enum json_kind json_kind_of(struct slice value) {
    if (value.size == 0) { return JSON_KIND_MISSING; }
    switch (value.data[0]) {
    case 'n':
        return JSON_KIND_NULL;
    case 'f':
        return JSON_KIND_FALSE;
    case 't':
        return JSON_KIND_TRUE;
    case '"':
        return JSON_KIND_STRING;
    case '[':
        return JSON_KIND_ARRAY;
    case '{':
        return JSON_KIND_OBJECT;
    default:
        return JSON_KIND_NUMBER;
    }
}

struct slice json_find(struct slice value, struct slice path) {
    struct json_lookup lookup = {.path = path};
    struct json_scan scan = {.lookups = &lookup, .lookup_count = 1};
    const bool is_found = json_kind_of(value) == JSON_KIND_OBJECT &&
                          json_scan(&scan, value) == STATUS_OK && lookup.rest.data == NULL;
    return is_found ? lookup.value : SLICE_EMPTY;
}

// `rest` begins with the opening bracket, or follows the previous name or value.
bool json_next_element(struct slice *rest, struct slice *out_value) {
    if (rest->size == 0) { return false; }
    const uint8_t *const end = rest->data + rest->size;
    const uint8_t *const mark = json__skip_blanks(rest->data, end);
    struct json_scan scan = {.is_prefix = true};
    if (mark == end || *mark == ']' || *mark == '}' ||
        json_scan(&scan, slice_make(mark + 1, (size_t)(end - mark - 1))) != STATUS_OK) {
        return false;
    }
    const uint8_t *const after = scan.value.data + scan.value.size;
    *rest = slice_make(after, (size_t)(end - after));
    *out_value = scan.value;
    return true;
}

bool json_next_member(struct slice *rest, struct slice *out_name, struct slice *out_value) {
    return json_next_element(rest, out_name) && json_next_element(rest, out_value);
}
