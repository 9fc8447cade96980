// SPDX-License-Identifier: Apache-2.0
// log_limit.h - how many lines of one event are written in a second.
// Invariants: each line is either admitted or counted in exactly one summary; an event's second
//             begins with its first line.
// Ownership:  the caller owns the struct, zeroed; names of events are literals.
// Thread:     under the log's mutex.
// See:        dataplane/obs/README.md; tests/unit/dataplane/obs/log_flow_test.c
#pragma once

#include "dataplane/obs/log.h"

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
void log_limit_expire(struct log_limit *self, uint64_t now_us, log_limit_fn tell);
// Counts a line, and tells whether it is written. Call log_limit_expire first.
bool log_limit_admit(struct log_limit *self, uint64_t now_us, enum log_level level,
                     const char *event);
