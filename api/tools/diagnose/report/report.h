// SPDX-License-Identifier: Apache-2.0
// report.h - incident reports and their input.
#pragma once

#include "api/toolkit/base/cli.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <jansson.h>

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

// --- Reconstructs faults, leader changes, slow calls and recovery from the logs of nodes.
// Invariants: memory is bounded whatever the input, and the report says what it omits. Every link
//             between two entries states its evidence; none rests on the order of lines.
// Ownership:  sources are borrowed for the call; the caller owns the result.
// See:        api/tools/diagnose/report/README.md; docs/how-to/debug-bundle.md

struct report;
struct report_line;

struct report_source {
    const char *name;
    FILE *file;
    uint32_t node;  // 0 = take it from the lines
    bool live;      // just fetched from the running node, so it is complete up to now
    // Optional: rewrites each line before the report sees it, or drops it by returning false.
    // `origin` tells the writers of a combined log apart.
    bool (*filter)(void *ctx, uint64_t origin, struct report_line *line);
    void *filter_ctx;
    bool *out_damaged;  // optional: whether reading stopped before the end of the file
};

// Times are microseconds since 1970; 0 = as far as the logs go.
struct report *report_create(uint64_t from_us, uint64_t to_us);
void report_destroy(struct report *self);

// Sources may overlap and come in any order. Fails only if the file is unreadable from its start;
// later damage becomes a note in the report.
NODISCARD enum status report_read(struct report *self, const struct report_source *source,
                                  struct err *err);
void report_add_absent(struct report *self, uint32_t node, const char *why);
// Call it for all of the cluster's present nodes, or for none. The others were decommissioned.
void report_add_member(struct report *self, uint32_t node);
// Call it once. docs/how-to/debug-bundle.md describes the result.
json_t *report_finish(struct report *self);

void report_write_text(const json_t *report, FILE *out);
NODISCARD enum status report_write_html(const json_t *report, FILE *out);

// --- Opens the saved logs that a command's operands name.
// Invariants: one file is open at a time.
// Ownership:  a source is valid during the callback.
// Thread:     the main thread.
// See:        docs/how-to/debug-bundle.md "Saved logs"

enum { REPORT_FILES_MAX = 10000 };

typedef enum status (*report_files_fn)(void *ctx, const struct report_source *source,
                                       struct err *err);
// An operand is a file, a directory or "-", with an optional "NODE=" before it. Reports
// the first error.
NODISCARD enum cli_exit report_files_each(struct cli *cli, void *ctx, report_files_fn visit);

// --- The options --from and --to.
// Invariants: none.
// Thread:     the main thread.
// See:        docs/how-to/use-the-cli.md "Times"

// Microseconds since 1970; 0 = not given.
struct report_window {
    uint64_t from_us;
    uint64_t to_us;
};

#define REPORT_WINDOW_OPTIONS                                                   \
    {.name = "from",                                                            \
     .kind = ARGS_TEXT,                                                         \
     .placeholder = "TIMESTAMP",                                                \
     .help = "start at this time, such as -8h (default: the oldest log line)"}, \
    {                                                                           \
        .name = "to", .kind = ARGS_TEXT, .placeholder = "TIMESTAMP",            \
        .help = "end at this time (default: the newest log line)"               \
    }

// Reports an invalid time or an empty period as a usage error.
NODISCARD enum cli_exit report_window_parse(struct cli *cli, struct report_window *out);
uint64_t report_window_now_us(void);

// --- Parses a line of a node's log.
// Invariants: text inside a quoted value is never taken for a field.
// Ownership:  slices point into the caller's text.
// Thread:     pure.
// See:        docs/reference/logs.md "Format"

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
