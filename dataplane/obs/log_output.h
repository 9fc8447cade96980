// SPDX-License-Identifier: Apache-2.0
// log_output.h - lines to a descriptor, without waiting for its reader.
// Invariants: a line arrives whole or not at all, as long as the descriptor takes its end some day.
// Ownership:  the caller owns the struct and the descriptor.
// Thread:     under the log's mutex.
// See:        dataplane/obs/README.md; tests/unit/dataplane/obs/log_flow_test.c
#pragma once

#include "dataplane/obs/log.h"

struct log_output {
    int fd;
    size_t rest_size;  // of a line that the descriptor took in part
    char rest[LOG_LINE_SIZE_MAX];
};

// Sends the rest of the last line. Returns whether none is left.
bool log_output_finish(struct log_output *self);
// Returns false when the line is lost.
bool log_output_write(struct log_output *self, const char *line, size_t size);
