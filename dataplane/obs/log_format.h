// SPDX-License-Identifier: Apache-2.0
// log_format.h - formats a log line without logging it, for the last event of a dying process.
// Invariants: async-signal-safe, except for LOG_F64. The line has no journal prefix.
// Ownership:  fields are borrowed.
// Thread:     any. A concurrent line may get the same `hlc`.
// See:        dataplane/obs/README.md
#pragma once

#include "dataplane/obs/log.h"

// Returns the size of the line, including its newline. `fields` is as for log_write.
size_t log_format(enum log_level level, const char *event, const struct log_field *fields,
                  char out[LOG_LINE_SIZE_MAX]);
