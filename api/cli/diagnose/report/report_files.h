// SPDX-License-Identifier: Apache-2.0
// report_files.h - opens the saved logs that a command's operands name.
// Invariants: one file is open at a time.
// Ownership:  a source is valid during the callback.
// Thread:     the main thread.
// See:        docs/how-to/debug-bundle.md "Saved logs"
#pragma once

#include "api/cli/base/cli.h"
#include "api/cli/report/report.h"

enum { REPORT_FILES_MAX = 10000 };

typedef enum status (*report_files_fn)(void *ctx, const struct report_source *source,
                                       struct err *err);
// An operand is a file, a directory or "-", with an optional "NODE=" before it. Reports
// the first error.
NODISCARD enum cli_exit report_files_each(struct cli *cli, void *ctx, report_files_fn visit);
