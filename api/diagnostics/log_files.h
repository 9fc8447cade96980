// SPDX-License-Identifier: Apache-2.0
// log_files.h - the retained log on disk: rotating text files in DATA_DIR/events.
// Invariants: the files form one stream of lines, and each is named after its position in it, so a
//             cursor survives rotation. A torn last line is never returned or appended to.
// Ownership:  the data directory's descriptor is borrowed. Nothing stays open between calls.
// Thread:     one; every call blocks on the disk.
// See:        api/diagnostics/README.md; tests/unit/api/diagnostics/retained_log_test.c
#pragma once

#include "dataplane/base/err.h"

#define LOG_FILES_DIR "events"
enum { LOG_FILES_PAGE_SIZE = 1 << 20 };

struct log_files {
    int data_dir_fd;
    uint64_t size_max;  // of all files together
};

// See NodeLogResponse in lightcone.proto.
struct log_page {
    struct buf lines;
    uint64_t next_cursor;
    bool skipped;
    struct err disk_error;
};

// Appends complete lines, and deletes the oldest files to make room. Sets *out_size to the size of
// the lines that were written, even on failure.
NODISCARD enum status log_files_append(const struct log_files *self, struct slice lines,
                                       size_t *out_size, struct err *err);
// Fills an empty page with lines from the cursor on. Skips a file that cannot be read.
void log_files_read(const struct log_files *self, uint64_t cursor, struct log_page *page);
// Appends to the newest file, without locking or rotating. Async-signal-safe; ignores errors.
void log_files_append_last(const struct log_files *self, struct slice line);
