// SPDX-License-Identifier: Apache-2.0
// json_text.h - JSON as text: where a value ends, so that it can be stored as it was written.
// Invariants: no number is converted, so none is rounded.
// Ownership:  results are appended to the caller's buffer.
// Thread:     pure.
// See:        tests/unit/api/toolkit/rows_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <jansson.h>

static inline bool json_text_is_blank(int c) {
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

// Returns the size of the value that the text begins with; 0 when the text ends before it does.
// An invalid value ends with its first offending character.
size_t json_text_span(struct slice text);
// INVALID_ARGUMENT, with the reason, unless the text is one JSON value.
NODISCARD enum status json_text_check(struct slice text, struct err *err);
// Appends the content of a string, as json_text_span has cut it. False when it is no valid string.
bool json_text_unquote(struct buf *out, struct slice string);
// Appends UTF-8 text as a string.
void json_text_quote(struct buf *out, struct slice text);
// Appends a value, with Jansson's flags. Returns false if it cannot be encoded.
bool json_text_dump(struct buf *out, const json_t *value, size_t flags);

// Returns a member of an object, or "" if it is not a string.
const char *json_text_member(const json_t *object, const char *name);

// Return a new string, which the caller owns: the bytes through an encoder such as text_hex, or
// escaped as in TEXT_LINE.
json_t *json_text_encoded(struct slice bytes, void (*encode)(struct buf *, struct slice));
json_t *json_text_escaped(struct slice bytes);
