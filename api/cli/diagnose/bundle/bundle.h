// SPDX-License-Identifier: Apache-2.0
// bundle.h - a debug bundle under construction: its archive, manifest and incident report.
// Invariants: the report sees only redacted lines. The manifest lists every member, and everything
//             that is missing, but never quotes an error text or a path.
// Ownership:  the caller owns the struct. bundle_finish or bundle_discard frees its contents.
// Thread:     the main thread.
// See:        api/cli/bundle/README.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/cli/base/cli.h"
#include "api/cli/bundle/archive.h"
#include "api/cli/report/report.h"
#include "api/cli/report/report_window.h"

struct bundle {
    // Set by the caller before bundle_open.
    struct cli *cli;
    struct report_window window;
    // Read-only.
    struct archive archive;
    struct report *report;
    uint64_t event_count;  // in all logs
    struct err err;        // the first failure on this machine
    // Private.
    char default_path[ARCHIVE_NAME_SIZE + sizeof("-4294967295.tar.gz")];
    json_t *manifest;
};

// Without a path, the file is named after the current time. "-" is standard output.
NODISCARD enum status bundle_open(struct bundle *self, const char *path, struct err *err);
// Adds the report and the manifest, and publishes the file. The caller owns *out_manifest.
NODISCARD enum status bundle_finish(struct bundle *self, json_t **out_manifest, struct err *err);
void bundle_discard(struct bundle *self);

// The caller has redacted the contents.
void bundle_add_text(struct bundle *self, const char *name, struct slice contents);
void bundle_take_json(struct bundle *self, const char *name, json_t *contents);
// Redacts a log, passes it to the report, and adds its lines within the window. The log's own name
// appears only in warnings.
void bundle_add_log(struct bundle *self, const char *name, const struct report_source *log);
// Records that a member is missing or incomplete. `why` goes into the manifest and must be a
// constant. `detail`, if not NULL, replaces it in the warning that the user sees.
void bundle_add_missing(struct bundle *self, const char *name, const char *why, const char *detail);
