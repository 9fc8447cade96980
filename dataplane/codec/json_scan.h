// SPDX-License-Identifier: Apache-2.0
// json_scan.h - validates JSON text (RFC 8259) and finds values in it, without building a tree.
// A "value" is the exact text of one valid value, without blanks around it. An empty slice stands
// for a missing one.
// Invariants: no input can exhaust the stack. Of duplicate members, the last one counts. An escaped
//             lone surrogate is valid JSON, but not Unicode text.
// Ownership:  values point into the text. Only nesting beyond 256 levels allocates, one bit each.
// Thread:     pure.
// See:        dataplane/codec/README.md
#pragma once

#include "dataplane/base/bytes.h"

// --- Any text

enum json_cause {
    JSON_CAUSE_NONE,
    JSON_CAUSE_TRUNCATED,
    JSON_CAUSE_VALUE,
    JSON_CAUSE_NAME,
    JSON_CAUSE_COLON,
    JSON_CAUSE_COMMA,
    JSON_CAUSE_NUMBER,
    JSON_CAUSE_CONTROL,
    JSON_CAUSE_ESCAPE,
    JSON_CAUSE_UTF8,
    JSON_CAUSE_TRAILING,
    JSON_CAUSE_TOO_DEEP,
};

// Returns a phrase such as "expected a colon".
const char *json_cause_text(enum json_cause cause);

// A path to find, and what was found there.
struct json_lookup {
    struct slice path;   // input: member names separated by dots
    struct slice value;  // empty if a member is missing, or the path runs into a scalar
    // If the path runs into an array, `value` is that array, and this is the path's remainder.
    struct slice rest;
    size_t level, name_at, name_size;  // private
};

// Starts zeroed, apart from the inputs.
struct json_scan {
    // Inputs.
    uint32_t depth_max;  // 0 = any depth; `{}` has one level
    bool is_prefix;      // stops after the first value, and allows anything to follow
    struct json_lookup *lookups;
    size_t lookup_count;
    // Outputs.
    struct slice value;     // on success
    enum json_cause cause;  // on failure
    size_t offset;          // on failure: of the offending byte, from 0
};

// Checks that the text is one value, with optional blanks around it, and answers all lookups in the
// same pass. INVALID_ARGUMENT otherwise.
NODISCARD enum status json_scan(struct json_scan *self, struct slice text);
// Returns the value that the text holds, or an empty slice if it is not valid JSON.
struct slice json_scan_value(struct slice text);

static inline bool json_is_blank(int c) {
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

// Appends UTF-8 text as a JSON string. RESOURCE_EXHAUSTED if the buffer is full.
NODISCARD enum status json_quote(struct buf *out, struct slice text);

// --- Values that have been validated

enum json_kind {
    JSON_KIND_MISSING,
    JSON_KIND_NULL,
    JSON_KIND_FALSE,
    JSON_KIND_TRUE,
    JSON_KIND_NUMBER,
    JSON_KIND_STRING,
    JSON_KIND_ARRAY,
    JSON_KIND_OBJECT,
};
enum json_kind json_kind_of(struct slice value);

// Returns the value at a dotted path. It is missing if the path runs into an array or a scalar.
struct slice json_find(struct slice value, struct slice path);

// Iterate over an array or an object, duplicates included. `rest` starts as the whole value. A name
// is a string value, with its quotes. Both return false after the last item.
bool json_next_element(struct slice *rest, struct slice *out_value);
bool json_next_member(struct slice *rest, struct slice *out_name, struct slice *out_value);

// Appends the content of a string. INVALID_ARGUMENT if it has a lone surrogate. RESOURCE_EXHAUSTED
// if the buffer is full. Appends nothing on failure.
NODISCARD enum status json_unquote(struct buf *out, struct slice string);
// Whether the content of a string is this text.
bool json_content_is(struct slice string, struct slice text);
// Orders two strings by their content: <0, 0, >0.
int json_content_compare(struct slice a, struct slice b);
