// SPDX-License-Identifier: Apache-2.0
// lines.h - an input read line by line, with a bound on the line.
// Invariants: a line holds no newline and at most size_max bytes; the CR of CR LF stays in it.
// Ownership:  borrows the stream; a line is valid until the next call.
// Thread:     confined to its owner.
// See:        tests/unit/api/toolkit/rows_test.c
#pragma once

#include "api/toolkit/formats/input.h"

struct lines {
    struct input input;
    uint64_t number;  // read-only: of the latest line, from 1
};

void lines_init(struct lines *self, FILE *file, size_t size_max);
void lines_deinit(struct lines *self);

// Returns the next line, or sets *out_end. A last line without a newline counts.
// RESOURCE_EXHAUSTED for a line that is too long; else what the input has failed with.
NODISCARD enum status lines_next(struct lines *self, struct slice *out_line, bool *out_end,
                                 struct err *err);
