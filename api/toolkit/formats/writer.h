// SPDX-License-Identifier: Apache-2.0
// writer.h - writes rows to a stream as JSON Lines, JSON, CSV or TSV, optionally with gzip.
// Invariants: rows.h reads the output back unchanged. The same rows give the same bytes. Without
//             writer_finish, a JSON array or gzip stream stays visibly truncated.
// Ownership:  borrows the stream.
// Thread:     confined to its owner.
// See:        docs/how-to/import-export.md "Export"; tests/cluster/cli/import_export_test.py
#pragma once

#include "api/toolkit/formats/rows.h"

struct writer_options {
    enum rows_format format;
    bool gzip;
    bool has_documents;  // all rows are `is_document`
};

// What a file name asks for.
struct writer_name {
    struct writer_options options;  // ROWS_AUTO if it names no format
    bool unsupported_format;
    bool unsupported_compression;
};

struct writer {
    uint64_t count;  // read-only: rows written
    // private
    FILE *file;
    enum rows_format format;
    struct z_stream_s *gzip;
    struct buf text;
};

struct writer_name writer_parse_name(const char *path);

void writer_init(struct writer *self, FILE *file, struct writer_options options);
void writer_deinit(struct writer *self);
// Both return 0 or an errno.
int writer_add(struct writer *self, const struct rows_row *row);
int writer_finish(struct writer *self);
