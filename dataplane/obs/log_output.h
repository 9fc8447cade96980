// SPDX-License-Identifier: Apache-2.0
// log_output.h - how log lines are formatted, rate limited and written.
// See:        dataplane/obs/README.md; tests/unit/dataplane/obs/log_flow_test.c
#pragma once

#include "dataplane/obs/log.h"

// --- Formatting ---
// Formats a log line without logging it, for the last event of a dying process.
// Invariants: async-signal-safe, except for LOG_F64. The line has no journal prefix.
// Thread:     any. A concurrent line may get the same `hlc`.

// Returns the size of the line, including its newline. `fields` is as for log_write.
size_t log_format(enum log_level level, const char *event, const struct log_field *fields,
                  char out[LOG_LINE_SIZE_MAX]);

// --- Audit lines ---

// As log_write at level info, for an event whose name begins with "audit.". Returns false if the
// descriptor did not take the line.
bool log_write_audit(const char *event, const struct log_field *fields);

// --- Rate limit ---
// How many lines of one event are written in a second.
// Invariants: each line is either admitted or counted in exactly one summary; an event's second
//             begins with its first line.
// Ownership:  the caller owns the struct, zeroed; names of events are literals.
// Thread:     under the log's mutex.

enum {
    LOG_LIMIT_LINES = 20,       // of one event and second
    LOG_LIMIT_FLOOD_LINES = 2,  // in a second that follows one with more than that
    LOG_LIMIT_EVENTS_MAX = 128  // within one second; further ones are not limited
};

struct log_limit_event {
    const char *name;
    enum log_level level;  // the highest of the suppressed lines
    uint64_t since_us;
    uint64_t allowed;
    uint64_t seen;
};

struct log_limit {
    struct log_limit_event events[LOG_LIMIT_EVENTS_MAX];
    uint32_t count;
};

// Takes the summary of a second in which lines were suppressed.
typedef void (*log_limit_fn)(enum log_level level, const char *event, uint64_t suppressed);

// Ends the seconds that are over. At UINT64_MAX all are.
void log_limit_expire(struct log_limit *self, uint64_t now_us, log_limit_fn report);
// Counts a line, and returns whether to write it. Call log_limit_expire first.
bool log_limit_admit(struct log_limit *self, uint64_t now_us, enum log_level level,
                     const char *event);

// --- Output ---
// Writes lines to a descriptor, without waiting for its reader.
// Invariants: a line arrives whole or not at all, provided that the reader eventually resumes.
// Ownership:  the caller owns the struct and the descriptor.
// Thread:     under the log's mutex.

struct log_output {
    int fd;
    size_t rest_size;  // of a line that the descriptor took in part
    char rest[LOG_LINE_SIZE_MAX];
};

// Sends the rest of the last line. Returns whether none is left.
bool log_output_finish(struct log_output *self);
// Returns false when the line is lost.
bool log_output_write(struct log_output *self, const char *line, size_t size);
