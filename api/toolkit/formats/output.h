// SPDX-License-Identifier: Apache-2.0
// output.h - a file that takes the place of its target only when it is whole and durable.
// Invariants: until then the target is untouched. A device or pipe is written directly.
//             A new file has mode 0600; a replaced file keeps its mode.
// Ownership:  owns the stream. An open output must not be moved.
// Thread:     one per output. SIGINT, SIGTERM and SIGHUP remove the unfinished file of one of them.
// See:        docs/how-to/import-export.md "Export"; tests/cluster/cli/import_export_test.py
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

struct output {
    FILE *file;
    char target[PATH_MAX];           // private: empty = written directly
    char unfinished[PATH_MAX + 16];  // private
    char *buffer;                    // private
    bool exclusive;                  // private
};

// Both return 0 or an errno. Without `keep`, the target stays as it was.
int output_open(struct output *self, const char *path);
int output_close(struct output *self, bool keep);
// Like output_open, but this call or output_close returns EEXIST instead of replacing anything.
int output_create(struct output *self, const char *path);

// Makes the name of a file durable, if its file system can sync a directory.
bool output_sync_folder(const char *path);
