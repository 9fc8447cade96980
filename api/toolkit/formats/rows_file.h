// SPDX-License-Identifier: Apache-2.0
// rows_file.h - opens an import file as the options of a command describe it.
// Invariants: an exit code other than CLI_OK has been reported.
// Ownership:  owns the file, unless that is standard input.
// Thread:     one.
// See:        api/cli/kv/command_kv_import.c, api/cli/keyspace/command_keyspace_create.c
#pragma once

#include "api/toolkit/base/cli.h"
#include "api/toolkit/formats/rows.h"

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
    {.name = "key", .kind = ARGS_TEXT, .placeholder = "TEMPLATE", \
     .help = "build keys from columns or JSON fields, as in 'order/{id}' or '[\"order\", {id}]'"}, \
    {.name = "key-column", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "column or JSON field to use as the key (default: key, then id)"}, \
    {.name = "value-column", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "column or JSON field to use as the value"}, \
    {.name = "no-header", .kind = ARGS_FLAG, \
     .help = "treat the first line as data; columns are named 1, 2, ..., and 1 is the key"}, \
    {.name = "skip-lines", .kind = ARGS_NUMBER, .placeholder = "N", .number_max = UINT32_MAX, \
     .help = "skip this many lines at the start of the file"}, \
    {.name = "delimiter", .kind = ARGS_TEXT, .placeholder = "CHAR|tab", \
     .help = "column delimiter; comma, semicolon, tab and | are detected automatically"}, \
    {.name = "quotes", .kind = ARGS_CHOICE, .placeholder = "csv|none", .fallback = "auto", \
     .choices = "auto|csv|none", \
     .help = "whether quotes enclose fields (csv) or are literal text (none)"}, \
    {.name = "backslashes", .kind = ARGS_CHOICE, .placeholder = "copy|literal", \
     .fallback = "auto", .choices = "auto|copy|literal", \
     .help = "whether backslashes are escapes of PostgreSQL's COPY text format, or literal text"}, \
    {.name = "keep-spaces", .kind = ARGS_FLAG, \
     .help = "do not trim unquoted keys or aligned columns in CSV and TSV"}, \
    {.name = "encoding", .kind = ARGS_TEXT, .placeholder = "NAME", \
     .help = "character encoding of the file, such as windows-1252; the default is UTF-8, " \
             "and a byte order mark overrides it"}
// clang-format on
