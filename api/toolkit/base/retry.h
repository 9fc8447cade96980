// SPDX-License-Identifier: Apache-2.0
// retry.h - the retry policy of long-running commands.
// Invariants: a command that makes no progress says why, even with --quiet: at once, whenever the
//             cause changes, and then once a minute.
// Ownership:  the caller owns a retry, and ends it with retry_deinit.
// Thread:     each retry has one at a time.
// See:        tests/unit/api/toolkit/retry_test.c
#pragma once

#include "api/toolkit/base/cli.h"

#include <stdatomic.h>

// One activity that can fail, such as the backup of one keyspace.
struct retry {
    struct cli *cli;
    const atomic_bool *stopping;  // optional: ends a pause, in place of an interrupt
    bool prints_errors;           // JSON output has failures as errors, not as warnings
    uint32_t failures;            // read-only: since the last success
    // Private.
    struct retry *next;  // among those that are failing
    char cause[ERR_MESSAGE_SIZE];
    uint64_t remind_ns;
    uint64_t progress;
    uint64_t progress_ns;
};
void retry_deinit(struct retry *self);

// Returns whether the error is an outage, which ends without a change to the command or its files.
bool retry_is_transient(enum status st);
// Prints the cause, and reports it to the runner until retry_succeed. It does not block.
void retry_fail(struct retry *self, const struct err *err);
// Returns how long to wait before the next attempt: 1 s more after each failure, up to 10 s.
uint32_t retry_delay_ms(const struct retry *self);
// Calls retry_fail, and waits that long.
void retry_pause(struct retry *self, const struct err *err);
void retry_succeed(struct retry *self);
// For a loop that can stall without an error, as a watch does. A change of `progress` counts as a
// success, and 30 s without one as a failure with this cause.
void retry_expect_progress(struct retry *self, uint64_t progress, const char *cause);
