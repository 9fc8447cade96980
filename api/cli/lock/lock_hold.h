// SPDX-License-Identifier: Apache-2.0
// lock_hold.h - what `lock` and `elect` share: take the key, run the command, give the key back.
// Invariants: the command starts only under the lock. A loss while it ran is never exit code 0.
// Ownership:  none.
// Thread:     the main thread.
// See:        docs/how-to/locks.md; tests/cluster/data/lock_test.py
#pragma once

#include "api/cli/session/session.h"
#include "api/client/lightcone_lock.h"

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
