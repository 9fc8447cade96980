// SPDX-License-Identifier: Apache-2.0
// lock.h - runs a process while holding a lock.
// Thread:     the main thread.
// See:        tests/cluster/data/lock_test.py
#pragma once

#include "api/client/lightcone_lock.h"
#include "api/toolkit/session/session.h"

#include <stdbool.h>
#include <stdint.h>

// --- What `lock` and `elect` share: acquire the lock, run the command, release it.
// Invariants: the command starts only under the lock. A loss while it ran is never exit code 0.
// See:        docs/how-to/locks.md

// clang-format off
#define LOCK_HOLD_OPTIONS                                                                          \
    {.name = "ttl", .kind = ARGS_NUMBER, .placeholder = "DURATION", .fallback = "15s",             \
     .unit = UNITS_US, .number_min = LC_LOCK_TTL_MS_MIN * UINT64_C(1000),                          \
     .number_max = LC_LOCK_TTL_MS_MAX * UINT64_C(1000),                                            \
     .help = "time until the lock expires if its owner stops renewing it, from 100ms to 24h"},     \
    {.name = "wait", .kind = ARGS_NUMBER, .placeholder = "DURATION", .unit = UNITS_US,             \
     .word = "0", .number_max = UINT64_MAX,                                                        \
     .help = "maximum time to wait for the lock (default: wait indefinitely)"},                    \
    {.name = "no-wait", .kind = ARGS_FLAG, .help = "fail immediately if the lock is held"},        \
    {.name = "conflict-exit-code", .kind = ARGS_NUMBER, .placeholder = "N", .fallback = "75",      \
     .number_max = 255, .help = "exit code to use if the lock is not acquired"},                   \
    {.name = "grace", .kind = ARGS_NUMBER, .placeholder = "DURATION", .fallback = "10s",           \
     .unit = UNITS_US, .word = "0", .number_max = UINT64_MAX,                                      \
     .help = "grace period between sending SIGTERM and SIGKILL to the command"},                   \
    SESSION_OPTION_LITERAL
// clang-format on

// Takes the operands KEYSPACE KEY [COMMAND...]. `text` is that of a leader, NULL for a lock.
// Returns the command's exit code, or one of its own.
enum cli_exit lock_hold(struct cli *cli, const char *text);
// Reads KEY, and opens a session for KEYSPACE.
NODISCARD enum cli_exit lock_hold_open(struct cli *cli, struct buf *key, struct session *out);

// --- Runs the command of `lock` and `elect`, and stops it with all that it has started.
// Invariants: the command does not outlive this process, nor the lock by more than the grace, even
//             while this process is frozen. It shares this process's group and terminal.
// Ownership:  one child at a time has the signals, from its start to its end.
// See:        docs/how-to/locks.md "The command under the lock"

struct lock_child {
    char **words;        // the command, terminated by NULL
    char **environment;  // likewise
    int lost_fd;         // readable once the lock is lost
    uint64_t grace_ms;   // between SIGTERM and SIGKILL
};

struct lock_child_end {
    int code;   // as a shell gives it: 128 and the number of a signal, 126 or 127 with an error
    int error;  // the errno of a command that could not be started
    bool lost;  // the command was stopped for the loss of the lock
};

// Returns when the command has ended. Signals that come meanwhile are passed on to it.
struct lock_child_end lock_child_run(const struct lock_child *child);
