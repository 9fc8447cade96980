// SPDX-License-Identifier: Apache-2.0
// log_buffer.h - log lines that are waiting to be written to disk.
// Invariants: it holds complete lines. When it is full, a `log.lines_lost` line replaces the oldest
//             unclaimed ones, so every line is either present or counted. Claimed bytes never move.
// Ownership:  the caller owns the struct, initially zeroed.
// Thread:     the caller serializes calls; none allocates or blocks.
// See:        api/diagnostics/README.md; tests/unit/api/diagnostics/retained_log_test.c
#pragma once

#include "dataplane/base/bytes.h"

enum { LOG_BUFFER_SIZE = 512 << 10, LOG_BUFFER_CLAIM_SIZE_MAX = 64 << 10 };

struct log_buffer {
    size_t size;
    size_t claimed_size;
    char text[LOG_BUFFER_SIZE];
};

// `line` ends in its only newline, and has at most LOG_LINE_SIZE_MAX bytes.
void log_buffer_add(struct log_buffer *self, struct slice line);
// Returns the oldest lines. They stay in the buffer, and valid, until log_buffer_release.
struct slice log_buffer_claim(struct log_buffer *self);
// Ends the claim, and removes the lines in its first `written_size` bytes.
void log_buffer_release(struct log_buffer *self, size_t written_size);
