// SPDX-License-Identifier: Apache-2.0
// document.h - documents and their keys, as people type them and as JSON carries them.
// A "primary" is the packed key of a document, without the prefix of its collection.
// Invariants: a printed key reads back to the same bytes. A document is never converted, so no
//             number is rounded.
// Ownership:  results are appended to the caller's buffer.
// Thread:     pure.
// See:        docs/how-to/documents-cli.md; tests/unit/api/toolkit/document_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#define DOCUMENT_OPTION_COLLECTION(text) \
    { .name = "collection", .kind = ARGS_TEXT, .placeholder = "NAME", .help = (text) }

// --- Keys

// Appends the prefix of all documents of a collection. INVALID_ARGUMENT.
NODISCARD enum status document_prefix(const char *collection, struct buf *out, struct err *err);

// Whether the text is an integer in its only spelling. 007 and -0 would collide with 7 and 0.
bool document_key_is_integer(struct slice text);
// Reads 7 as an integer, ["eu",7] as a tuple, "7" or {"uuid":...} as in a tuple, and anything else
// as a string. INVALID_ARGUMENT.
NODISCARD enum status document_key_parse(struct slice text, struct buf *out_primary,
                                         struct err *err);
// Takes the text as a string, whatever it looks like. INVALID_ARGUMENT unless it is UTF-8.
NODISCARD enum status document_key_of_string(struct slice text, struct buf *out_primary,
                                             struct err *err);
// Reads what document_key_add_json writes. INVALID_ARGUMENT.
NODISCARD enum status document_key_of_json(struct slice json, struct buf *out_primary,
                                           struct err *err);
// Takes the usual text of a UUID, in any case. Returns false, and appends nothing, for other text.
bool document_key_of_uuid(struct slice text, struct buf *out_primary);
// Appends a key that people confuse with this one: "7" for 7, the string for a UUID, and the
// reverse. Returns false if there is none.
bool document_key_twin(struct slice primary, struct buf *out_primary);

// Appends one element by itself, and several as an array. Returns false unless it is a tuple.
bool document_key_add_json(struct buf *out, struct slice primary);
// Appends what document_key_parse reads. It is safe on a terminal.
void document_key_add_text(struct buf *out, struct slice primary);

// --- Documents

// Checks that the text is a JSON object that a collection accepts. INVALID_ARGUMENT.
NODISCARD enum status document_check(struct slice text, struct err *err);
// Whether a stored value is a JSON object, of any depth. A raw write may store something else.
bool document_is_object(struct slice value);

// These take valid JSON.
// Omits all whitespace between tokens.
void document_add_compact(struct buf *out, struct slice json);
// Keeps the text as it is, unless it has a line break or a tab.
void document_add_line(struct buf *out, struct slice json);
// Likewise, and escapes the characters that are not safe on a terminal.
void document_add_safely(struct buf *out, struct slice json);
// Writes one member or element per line, and is safe too.
void document_add_indented(struct buf *out, struct slice json);

// Append a member to an open object, with a comma unless it is the first. Both are safe on a
// terminal. A key that is not a tuple becomes "key_base64", and a value that is not an object
// becomes "NAME_base64".
void document_add_key_member(struct buf *out, struct slice primary);
void document_add_member(struct buf *out, const char *name, struct slice value);

// --- Building an object from dotted paths

// Starts zeroed, apart from `out`. Paths with a common parent must follow each other, as they do
// when sorted.
struct document_builder {
    struct buf *out;
    bool is_open;         // private
    struct slice parent;  // private: of the previous member, with its final dot
};
// Writes all but the value, which the caller appends. The path must be UTF-8, and outlive the
// builder. Without `nests`, it is a single name.
void document_builder_member(struct document_builder *self, struct slice path, bool nests);
void document_builder_finish(struct document_builder *self);
// Whether one path is the other, or lies inside it.
bool document_paths_overlap(struct slice a, struct slice b);
