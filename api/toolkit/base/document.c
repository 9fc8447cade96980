// SPDX-License-Identifier: Apache-2.0
// Documents stay text from end to end, because Jansson would round their numbers.
#include "api/toolkit/base/document.h"

#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/json_edit.h"

#include <string.h>

// Deeper levels are not indented further, so that the output stays linear in the input.
enum { INDENT_DEPTH_MAX = 32 };

enum status document_check(struct slice text, struct err *err) {
    struct json_scan scan = {.depth_max = JSON_EDIT_DEPTH_MAX};
    if (json_scan(&scan, text) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "invalid JSON: %s (byte %zu)",
                       json_cause_text(scan.cause), scan.offset + 1);
    }
    return json_kind_of(scan.value) == JSON_KIND_OBJECT
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, "expected a JSON object");
}

bool document_is_object(struct slice value) {
    return json_kind_of(json_scan_value(value)) == JSON_KIND_OBJECT;
}

// --- Layout

// Returns the next string or single byte, without the whitespace before it. Empty at the end.
static struct slice next_token(struct slice *rest) {
    size_t at = 0;
    while (at < rest->size && json_is_blank(rest->data[at])) {
        at++;
    }
    if (at == rest->size) { return SLICE_EMPTY; }
    size_t end = at + 1;
    if (rest->data[at] == '"') {
        while (rest->data[end] != '"') {
            end += rest->data[end] == '\\' ? 2 : 1;
        }
        end++;
    }
    const struct slice token = slice_make(rest->data + at, end - at);
    *rest = slice_make(rest->data + end, rest->size - end);
    return token;
}

void document_add_compact(struct buf *out, struct slice json) {
    struct slice run = SLICE_EMPTY;  // of adjacent tokens
    for (struct slice token; (token = next_token(&json)).size > 0;) {
        if (run.size > 0 && run.data + run.size == token.data) {
            run.size += token.size;
            continue;
        }
        text_add(out, run);
        run = token;
    }
    text_add(out, run);
}

// In valid JSON, these bytes appear only between tokens.
static bool fits_line(struct slice json) {
    return memchr(json.data, '\n', json.size) == NULL &&
           memchr(json.data, '\r', json.size) == NULL && memchr(json.data, '\t', json.size) == NULL;
}

void document_add_line(struct buf *out, struct slice json) {
    (fits_line(json) ? text_add : document_add_compact)(out, json);
}

void document_add_safely(struct buf *out, struct slice json) {
    if (fits_line(json)) {
        text_add_json(out, json);
        return;
    }
    for (struct slice token; (token = next_token(&json)).size > 0;) {
        text_add_json(out, token);
    }
}

static void add_break(struct buf *out, size_t depth) {
    text_addf(out, "\n%*s", 2 * (int)min_u64(depth, INDENT_DEPTH_MAX), "");
}

void document_add_indented(struct buf *out, struct slice json) {
    size_t depth = 0;
    bool has_opened = false;
    for (struct slice token; (token = next_token(&json)).size > 0;) {
        const uint8_t c = token.data[0];
        const bool closes = c == '}' || c == ']';
        depth -= closes;
        if (has_opened != closes) { add_break(out, depth); }
        text_add_json(out, token);
        has_opened = c == '{' || c == '[';
        depth += has_opened;
        if (c == ',') { add_break(out, depth); }
        if (c == ':') { text_add_string(out, " "); }
    }
}

void document_add_member(struct buf *out, const char *name, struct slice value) {
    text_addf(out, "%s\"%s", out->size > 0 && out->data[out->size - 1] == '{' ? "" : ",", name);
    if (!document_is_object(value)) {
        text_add_string(out, "_base64\":\"");
        text_base64(out, value);
        text_add_string(out, "\"");
        return;
    }
    text_add_string(out, "\":");
    document_add_safely(out, value);
}

// --- Building

static void close_parents(struct document_builder *self, size_t kept_size) {
    for (size_t i = kept_size; i < self->parent.size; i++) {
        if (self->parent.data[i] == '.') { text_add_string(self->out, "}"); }
    }
}

void document_builder_member(struct document_builder *self, struct slice path, bool nests) {
    const uint8_t *last_dot = nests && path.size > 0 ? memrchr(path.data, '.', path.size) : NULL;
    const size_t parent_size = last_dot != NULL ? (size_t)(last_dot - path.data) + 1 : 0;
    size_t start = 0;  // the parents before it are open already
    for (size_t i = 0;
         i < parent_size && i < self->parent.size && path.data[i] == self->parent.data[i]; i++) {
        if (path.data[i] == '.') { start = i + 1; }
    }
    close_parents(self, start);
    text_add_string(self->out, self->is_open ? "," : "{");
    for (size_t i = start; i < parent_size; i++) {
        if (path.data[i] != '.') { continue; }
        json_text_quote(self->out, slice_make(path.data + start, i - start));
        text_add_string(self->out, ":{");
        start = i + 1;
    }
    json_text_quote(self->out, slice_make(path.data + start, path.size - start));
    text_add_string(self->out, ":");
    self->is_open = true;
    self->parent = slice_make(path.data, parent_size);
}

void document_builder_finish(struct document_builder *self) {
    close_parents(self, 0);
    text_add_string(self->out, self->is_open ? "}" : "{}");
}

bool document_paths_overlap(struct slice a, struct slice b) {
    const struct slice outer = a.size <= b.size ? a : b;
    const struct slice inner = a.size <= b.size ? b : a;
    return slice_has_prefix(inner, outer) &&
           (inner.size == outer.size || inner.data[outer.size] == '.');
}
