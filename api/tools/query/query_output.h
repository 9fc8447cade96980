// SPDX-License-Identifier: Apache-2.0
// query_output.h - prints the rows of a query as they come.
// Invariants: numbers read back exactly. A JSON array is closed only if it is complete.
// Ownership:  the output borrows its file and columns, and copies what it holds back.
// Thread:     confined to its owner.
// See:        docs/how-to/query.md "Output"
#pragma once

#include "dataplane/base/bytes.h"

#include <stdio.h>

enum query_kind { QUERY_NULL, QUERY_INTEGER, QUERY_REAL, QUERY_TEXT, QUERY_BLOB };

// An SQL value.
struct query_value {
    enum query_kind kind;
    int64_t integer;
    double real;
    struct slice bytes;  // TEXT and BLOB
};

// What the values of a result column stand for, because SQLite has neither booleans nor JSON.
enum query_shape { QUERY_SHAPE_PLAIN, QUERY_SHAPE_BOOLEAN, QUERY_SHAPE_JSON, QUERY_SHAPE_KEY };

struct query_heading {
    const char *name;
    enum query_shape shape;
};

enum query_format { QUERY_TABLE, QUERY_CSV, QUERY_JSON, QUERY_JSONL };

// Starts zeroed, apart from the first three members.
struct query_output {
    FILE *file;
    enum query_format format;
    bool bold;        // a table's heading
    int write_error;  // read-only: the errno of the first write that failed; 0 = none did
    // Private.
    struct query_output_column *columns;
    size_t column_count;
    uint64_t row_count;
    struct buf cell, scratch;
    struct buf held;  // a table's first cells, each with a NUL, until its widths are chosen
    uint64_t held_since_ns;
    bool is_holding;
    size_t spaces;  // that are due if the line has more text
};

void query_output_begin(struct query_output *self, const struct query_heading *headings,
                        size_t count);
void query_output_row(struct query_output *self, const struct query_value *values);
// Passes on buffered rows, so that a slow query shows what it has.
void query_output_flush(struct query_output *self);
// Prints the rest, and frees the memory. Does nothing if the output has not begun.
void query_output_end(struct query_output *self, bool is_complete);
