// SPDX-License-Identifier: Apache-2.0
// rows_file.h - opens an import file as the options of a command describe it.
// Invariants: an exit code other than CLI_OK has been reported.
// Ownership:  owns the file, unless that is standard input.
// Thread:     one.
// See:        api/cli/command_kv_import.c, api/cli/command_keyspace_create.c
#pragma once

#include "api/cli/base/cli.h"
#include "api/cli/formats/rows.h"

struct rows_file {
    struct rows rows;
    const char *lead;
    const char *path;
    FILE *owned;    // NULL for standard input
    uint64_t size;  // 0 = not known
};

// `format` is one of ROWS_FORMATS. Messages begin with `lead` and the path.
NODISCARD enum cli_exit rows_file_open(struct cli *cli, const char *lead, const char *path,
                                       const char *format, struct rows_file *out);
void rows_file_close(struct rows_file *self);
// Reports an error of rows_next, behind the name of the file.
enum cli_exit rows_file_fail(struct cli *cli, const struct rows_file *self, const struct err *err,
                             const char *hint);

// clang-format off
#define ROWS_FILE_OPTIONS \
    {.name = "key-column", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "column or JSON member of the file with the key; default key, else id"}, \
    {.name = "value-column", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "the one column or member that is the value"}, \
    {.name = "no-header", .kind = ARGS_FLAG, \
     .help = "the first line is a row; columns are named 1, 2, ..., and 1 is the key"}, \
    {.name = "skip-lines", .kind = ARGS_NUMBER, .placeholder = "N", .number_max = UINT32_MAX, \
     .help = "pass over a title of so many lines"}, \
    {.name = "delimiter", .kind = ARGS_TEXT, .placeholder = "SIGN|tab", \
     .help = "between columns; comma, semicolon, tab and | are found without it"}, \
    {.name = "quotes", .kind = ARGS_CHOICE, .placeholder = "csv|none", .fallback = "auto", \
     .choices = "auto|csv|none", .help = "whether quotes wrap a field, or are text"}, \
    {.name = "encoding", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "of a file that is neither UTF-8 nor UTF-16, such as windows-1252"}
// clang-format on
