// SPDX-License-Identifier: Apache-2.0
// warnings.h - what an import file probably did not mean, such as the key 42.0 or a totals row.
// Invariants: a warning changes no row. Each kind is reported once, with its first line.
// Ownership:  examples are copied. A zeroed struct is empty.
// Thread:     confined to its owner.
// See:        docs/how-to/import-export.md "Keys"; tests/cluster/cli/import_export_test.py
#pragma once

#include "dataplane/base/bytes.h"

enum warnings_kind {
    WARNINGS_TRIMMED,
    WARNINGS_SPACES,
    WARNINGS_CONTROL,
    WARNINGS_NUMBER,
    WARNINGS_PLACEHOLDER,
    WARNINGS_TOTAL,
    WARNINGS_NOT_NUMERIC,
    WARNINGS_RULER,
    WARNINGS_EXPIRY_COLUMN,
    WARNINGS_NULL,
    WARNINGS_COUNT
};

enum { WARNINGS_EXAMPLE_SIZE = 48 };

struct warnings_entry {
    uint64_t count;
    uint64_t line;
    char example[WARNINGS_EXAMPLE_SIZE];
};

struct warnings {
    struct warnings_entry entries[WARNINGS_COUNT];
    uint64_t numeric_count;
};

void warnings_add(struct warnings *self, enum warnings_kind kind, uint64_t line,
                  struct slice example);
// Inspects a key that came from a person or from another program.
void warnings_check_key(struct warnings *self, uint64_t line, struct slice key);
// Appends the warning of this kind, and returns whether there is one.
bool warnings_describe(const struct warnings *self, enum warnings_kind kind, struct buf *out);
