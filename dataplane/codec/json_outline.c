// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/json_edit.h"
#include "dataplane/codec/json_internal.h"

enum {
    TEXT_SIZE_MIN = 256,      // Smaller texts are not worth an allocation.
    CONTAINER_SIZE_MIN = 16,  // Smaller containers are too shallow to matter.
};

// `at` is the opening quote. Returns the closing one.
static const uint8_t *string_end(const uint8_t *at, const uint8_t *end) {
    at = json__skip_plain(at + 1, end, false);
    while (*at == '\\') {
        at = json__skip_plain(at + 2, end, false);
    }
    return at;
}

struct json_outline json__outline(struct slice value) {
    struct json_outline self = {.text = value.data};
    if (value.size < TEXT_SIZE_MIN) { return self; }
    ASSERT(value.size <= UINT32_MAX);
    uint32_t open[JSON_EDIT_DEPTH_MAX + 1];
    size_t capacity = 0;
    size_t depth = 0;
    const uint8_t *const end = value.data + value.size;
    for (const uint8_t *at = value.data; at < end; at++) {
        const uint32_t offset = (uint32_t)(at - value.data);
        if (*at == '"') {
            at = string_end(at, end);
        } else if ((*at == '{' || *at == '[') && depth++ <= JSON_EDIT_DEPTH_MAX) {
            ARRAY_RESERVE(self.spans, self.count, capacity, 16);
            open[depth - 1] = self.count;
            self.spans[self.count++].offset = offset;
        } else if ((*at == '}' || *at == ']') && depth > 0 && --depth <= JSON_EDIT_DEPTH_MAX) {
            struct json_span *span = &self.spans[open[depth]];
            span->size = offset + 1 - span->offset;
            if (span->size < CONTAINER_SIZE_MIN) { self.count = open[depth]; }
        }
    }
    return self;
}

bool json__next_element(const struct json_outline *self, struct slice *rest, struct slice *out) {
    const uint8_t *const end = rest->data + rest->size;
    const uint8_t *const mark = json__skip_blanks(rest->data, end);
    if (*mark == ']' || *mark == '}') { return false; }
    const uint8_t *const start = json__skip_blanks(mark + 1, end);
    if (self->count == 0 || (*start != '{' && *start != '[')) {
        return json_next_element(rest, out);
    }
    const uint32_t offset = (uint32_t)(start - self->text);
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, self->spans[at].offset < offset);
    if (at == self->count || self->spans[at].offset != offset) {
        return json_next_element(rest, out);
    }
    *out = slice_make(start, self->spans[at].size);
    *rest = slice_make(start + out->size, (size_t)(end - start) - out->size);
    return true;
}

bool json__next_member(const struct json_outline *self, struct slice *rest, struct slice *out_name,
                       struct slice *out_value) {
    return json_next_element(rest, out_name) && json__next_element(self, rest, out_value);
}
