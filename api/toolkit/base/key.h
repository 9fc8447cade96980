// SPDX-License-Identifier: Apache-2.0
// key.h - what --tuples means for keys in arguments and in output.
// Invariants: without --tuples, no key is read as a tuple, or printed as one in a result. With it,
//             every printed key reads back to the same bytes.
// Ownership:  results are appended to the caller's buffer or object.
// See:        docs/reference/tuples.md "In the CLI"; tests/cluster/cli/tuples_test.py
#pragma once

#include "api/toolkit/base/cli.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

// Whether an argument is to be read as a tuple.
bool key_is_tuple(const struct cli *cli, const char *text, bool literal);

// These correspond to cli_add_field, text_escape and cli_json_bytes. For a tuple, JSON gets
// the additional member "NAME_tuple".
void key_add_field(struct cli *cli, struct buf *line, struct slice key, char separator);
void key_add_escaped(const struct cli *cli, struct buf *out, struct slice key);
void key_add_json(const struct cli *cli, json_t *object, const char *name, struct slice key);
// With --tuples, adds the member "NAME_text": the key as key_escape shows it, in a form that reads
// back to the same bytes even if the spaces around it are trimmed.
void key_add_json_text(const struct cli *cli, json_t *object, const char *name, struct slice key);

// For messages and diagnostics, which need no --tuples. Appends a tuple that is not readable text
// as a JSON array, and any other key as it is.
void key_describe(struct buf *out, struct slice key);
// Likewise, but escapes any other key.
void key_escape(struct buf *out, struct slice key);
// Returns such a tuple, or else the escaped key in single quotes. Long keys are cut. The result
// belongs to the arena.
const char *key_quote(struct slice key);

// --- Tuple keys as text: printed as JSON arrays, and read also as Python prints them.
// Invariants: what tuple_text_format prints parses back to the same bytes, is one line, and
//             survives a JSON parser that has only doubles.
// Ownership:  results are appended to the caller's buffer, which is unchanged after a failure.
// Thread:     pure.

static inline bool tuple_text_opens(struct slice text) {
    return text.size > 0 && (text.data[0] == '(' || text.data[0] == '[');
}

// Encodes the tuple at the start of `text`. If out_size is NULL, only whitespace may follow it;
// otherwise it receives the size of the tuple's text. INVALID_ARGUMENT, also for the empty tuple.
NODISCARD enum status tuple_text_parse(struct slice text, struct buf *out_key, size_t *out_size,
                                       struct err *err);
// Whether all of `text` is a valid tuple.
bool tuple_text_is_valid(struct slice text);
// Returns false if the key is not a tuple in the form that the clients write.
bool tuple_text_format(struct slice key, struct buf *out);
