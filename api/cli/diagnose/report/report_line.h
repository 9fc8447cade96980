// SPDX-License-Identifier: Apache-2.0
// report_line.h - parses a line of a node's log.
// Invariants: text inside a quoted value is never taken for a field.
// Ownership:  slices point into the caller's text.
// Thread:     pure.
// See:        docs/reference/logs.md "Format"
#pragma once

#include "dataplane/base/bytes.h"

struct report_line {
    struct slice prefix;  // added by journalctl, for example
    struct slice text;    // from "ts=" on
    struct slice level;
    struct slice event;
    struct slice fields;  // after the event
    int64_t time_us;      // `ts`, corrected by `skew_ms`
};

struct report_field {
    struct slice key;
    struct slice value;  // without its quotes, still escaped
};

// Returns false for anything else than a log line.
bool report_line_parse(struct slice text, struct report_line *out);
// Removes the first field from `fields`. Returns false if there is none.
bool report_line_next(struct slice *fields, struct report_field *out);
// Return an empty slice, 0 or false if the field is absent.
struct slice report_line_field(struct slice fields, const char *key);
int64_t report_line_number(struct slice fields, const char *key);
bool report_line_has(struct slice fields, const char *key, const char *value);
