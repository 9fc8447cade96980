// SPDX-License-Identifier: Apache-2.0
// report_csv.h - splits a row of a CSV download from a log service.
// Invariants: only well-formed rows are accepted, so JSON and HTML are not mistaken for one.
// Ownership:  the fields point into the row's buffer, until the next call.
// Thread:     confined to its owner.
// See:        api/cli/report/README.md
#pragma once

#include "dataplane/base/bytes.h"

enum { REPORT_CSV_FIELDS_MAX = 256 };

struct report_csv {
    struct buf text;  // the caller initializes it
    uint32_t count;
    struct slice fields[REPORT_CSV_FIELDS_MAX];  // without quoting
};

// Returns false unless the line is a row of at least one field.
bool report_csv_split(struct report_csv *self, struct slice line);
