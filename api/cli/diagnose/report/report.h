// SPDX-License-Identifier: Apache-2.0
// report.h - reconstructs faults, leader changes, slow calls and recovery from the logs of nodes.
// Invariants: memory is bounded whatever the input, and the report says what it omits. Every link
//             between two entries states its evidence; none rests on the order of lines.
// Ownership:  sources are borrowed for the call; the caller owns the result.
// Thread:     confined to its owner.
// See:        api/cli/report/README.md; docs/how-to/debug-bundle.md
#pragma once

#include "dataplane/base/err.h"

#include <jansson.h>

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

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
// Call it once. docs/how-to/debug-bundle.md describes the result.
json_t *report_finish(struct report *self);

void report_write_text(const json_t *report, FILE *out);
NODISCARD enum status report_write_html(const json_t *report, FILE *out);
