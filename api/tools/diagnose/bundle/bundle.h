// SPDX-License-Identifier: Apache-2.0
// bundle.h - writes the redacted archive of `lightcone debug bundle`.
// See:        api/tools/diagnose/bundle/README.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/toolkit/base/cli.h"
#include "api/toolkit/formats/output.h"
#include "api/tools/diagnose/report/report.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

// --- Writes a .tar.gz file whose members are in one directory.
// Invariants: the file appears only when it is complete and durable, with mode 0600, and never
//             replaces another. After a write error, further members are ignored.
// Ownership:  the caller owns the struct; the path is borrowed until archive_close.
// Thread:     the main thread, as in output.h.

enum { ARCHIVE_NAME_SIZE = 64 };

struct archive {
    // Set by the caller before archive_open.
    const char *path;
    FILE *stream;  // if not NULL, it gets the archive, and `path` only names it
    char directory[ARCHIVE_NAME_SIZE];
    uint64_t modified_s;
    // Private.
    struct output output;
    struct gzFile_s *gzip;
    int error;
};

// ALREADY_EXISTS or IO.
NODISCARD enum status archive_open(struct archive *self, struct err *err);
void archive_add(struct archive *self, const char *name, struct slice contents);
// Adds the entire contents of a seekable stream.
void archive_add_file(struct archive *self, const char *name, FILE *file);
// Returns the first error, after which no file remains.
NODISCARD enum status archive_close(struct archive *self, struct err *err);
void archive_discard(struct archive *self);

// --- A debug bundle under construction: its archive, manifest and incident report.
// Invariants: the report sees only redacted lines. The manifest lists every member, and everything
//             that is missing, but never quotes an error text or a path.
// Ownership:  the caller owns the struct. bundle_finish or bundle_discard frees its contents.
// Thread:     the main thread.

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

// --- Copies log lines, metrics and Admin responses without their private parts.
// Invariants: a value that allowlist.h denies becomes REDACTED. A line that does not parse is
//             dropped. Transaction ids become hashes. Redacting a log line again changes nothing.
// Ownership:  inputs are borrowed; the caller owns the returned JSON.
// Thread:     the main thread.
// See:        tests/unit/api/tools/bundle_redact_test.c

#define REDACTED "[redacted]"

// Replaces the contents of `out` with the redacted line. Neither has a prefix or a newline. Returns
// false for audit and debug events, and for anything but an event.
bool redact_log_line(struct slice line, struct buf *out);
// Appends metrics in the Prometheus text format, and returns the number of series dropped.
size_t redact_metrics(const char *text, struct buf *out);

// Returns an object with the message's field names. Integers above 2^53 become strings.
json_t *redact_message(const ProtobufCMessage *message);
json_t *redact_setting(const char *name, const char *value);
