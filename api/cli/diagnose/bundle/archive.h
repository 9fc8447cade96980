// SPDX-License-Identifier: Apache-2.0
// archive.h - writes a .tar.gz file whose members are in one directory.
// Invariants: the file appears only when it is complete and durable, with mode 0600, and never
//             replaces another. After a write error, further members are ignored.
// Ownership:  the caller owns the struct; the path is borrowed until archive_close.
// Thread:     the main thread, as in output.h.
// See:        api/cli/bundle/README.md; tests/cluster/monitoring/debug_bundle_test.py
#pragma once

#include "api/cli/formats/output.h"
#include "dataplane/base/err.h"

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
