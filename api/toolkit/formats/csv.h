// SPDX-License-Identifier: Apache-2.0
// csv.h - the records of CSV and TSV, and which delimiter a file has.
// Invariants: a field keeps its bytes; only quotes, padding and escapes are removed.
// Ownership:  a record owns its fields. The input is looked at, and the caller takes from it.
// Thread:     confined to its owner.
// See:        tests/cluster/cli/import_export_test.py
#pragma once

#include "api/toolkit/formats/rows.h"

enum { CSV_FIELDS_MAX = 16384 };  // as many as a spreadsheet has

struct csv_dialect {
    char delimiter;
    enum rows_quotes quotes;  // AUTO becomes CSV or NONE at the first field that shows which
    bool spaced;              // a space follows each delimiter
    bool padded;              // columns are aligned with spaces, which are not data
    bool markdown;            // \| is a bar within a field
    bool copy;                // PostgreSQL's COPY text format: no quotes, but backslash escapes
};

struct csv_record {
    struct buf text;
    size_t count;  // 0 = the file has ended
    uint32_t ends[CSV_FIELDS_MAX];
    bool quoted[CSV_FIELDS_MAX];
    bool is_null[CSV_FIELDS_MAX];  // \N of COPY; its text is empty
};

struct slice csv_field(const struct csv_record *self, size_t i);

// Returns the size of the whitespace character that the text starts with, or 0. No-break spaces,
// zero-width spaces and byte order marks count.
size_t csv_space_size(struct slice text);
// Removes such characters from both ends.
struct slice csv_trim(struct slice text);

// Reads the record at *at in the input's view, and moves *at behind it. INVALID_ARGUMENT.
NODISCARD enum status csv_read(struct input *input, struct csv_dialect *dialect, size_t *at,
                               struct csv_record *out, struct err *err);

// Finds the delimiter that cuts the first records evenly. INVALID_ARGUMENT names two that do.
NODISCARD enum status csv_find_delimiter(struct input *input, struct csv_record *scratch, char *out,
                                         struct err *err);
