// SPDX-License-Identifier: Apache-2.0
// ledger_file.h - reads and writes whole files.
// Invariants: every error begins with the file's path.
// Ownership:  `dir` is a borrowed descriptor, or AT_FDCWD.
// Thread:     any.
// See:        api/cli/ledger/README.md
#pragma once

#include "dataplane/base/err.h"

#include <fcntl.h>

enum { LEDGER_PATH_SIZE = 64 };

// Turns errno into NOT_FOUND or IO.
enum status ledger_file_failed(const char *path, struct err *err);
// Puts the path in front of the error, unless `st` is OK. Returns `st`.
enum status ledger_file_blame(const char *path, enum status st, struct err *err);
// Replaces the contents of `out`. CORRUPT: the file exceeds the buffer's maximum.
NODISCARD enum status ledger_file_read(int dir, const char *path, struct buf *out, struct err *err);

enum {
    LEDGER_FILE_APPEND = 1,
    LEDGER_FILE_NEW = 2,      // fails if the file exists
    LEDGER_FILE_PRIVATE = 4,  // mode 600
    LEDGER_FILE_SYNC = 8,     // the contents, but not the name
};
NODISCARD enum status ledger_file_write(int dir, const char *path, struct slice bytes,
                                        uint32_t flags, struct err *err);
// Syncs a file or a directory.
NODISCARD enum status ledger_file_sync(int dir, const char *path, struct err *err);
