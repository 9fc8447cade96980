// SPDX-License-Identifier: Apache-2.0
// line_file.h - appends JSON lines to a file that several senders share.
// Invariants: a complete line is never changed once its append has succeeded. On a local file
//             system, no append waits for another process's.
// Thread:     any.
// See:        api/tools/send/sink/README.md; tests/unit/api/tools/line_file_test.c
#pragma once

#include "dataplane/base/bytes.h"

// Creates the file if necessary, appends whole lines, and syncs them. After another writer's crash,
// some may be written twice. Returns 0 or an errno value. EWOULDBLOCK: the file is locked.
int line_file_append(const char *path, struct slice lines);
// Appends to `out` the last line that contains the text, if that is within the last 16 MiB.
// Returns 0 or an errno value.
int line_file_find_last(const char *path, struct slice text, struct buf *out);
