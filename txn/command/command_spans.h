// SPDX-License-Identifier: Apache-2.0
// command_spans.h - removes the overlap between the keys and ranges that one commit names, so that
// a shard's work on them takes one pass.
// Invariants: each group covers the same keys afterward. The result depends only on the input.
// Ownership:  the caller owns the array. Trimmed spans point into the keys of the other spans.
// Thread:     pure.
// See:        docs/internals/protocols/reads.md; tests/unit/txn/command/command_spans_test.c
#pragma once

#include "txn/command/command.h"

struct command_piece {
    struct command_span span;
    uint32_t group;     // only pieces of the same group are compared
    bool is_redundant;  // set if the others cover all of it
};

// Raises the starts of ranges until none overlap, and marks repeated keys as redundant. The pieces
// keep their order. A single key is never compared with a range.
void command_spans_trim(struct command_piece *pieces, uint32_t count);
