// SPDX-License-Identifier: Apache-2.0
// tuple_text.h - tuple keys as text: printed as JSON arrays, and read also as Python prints them.
// Invariants: what tuple_text_format prints parses back to the same bytes, is one line, and
//             survives a JSON parser that has only doubles.
// Ownership:  results are appended to the caller's buffer, which is unchanged after a failure.
// Thread:     pure.
// See:        docs/reference/tuples.md "In the CLI"; tests/cluster/cli/tuples_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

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
