// SPDX-License-Identifier: Apache-2.0
// lock_hold.h - what `lock` and `elect` share: take the key, run the command, give the key back.
// Invariants: the command starts only under the lock. A loss while it ran is never exit code 0.
// Ownership:  none.
// Thread:     the main thread.
// See:        docs/how-to/locks.md; tests/e2e/lock_test.py
#pragma once

#include "api/cli/session/session.h"

// clang-format off
#define LOCK_HOLD_OPTIONS                                                                          \
    {.name = "ttl", .kind = ARGS_TEXT, .placeholder = "DURATION", .fallback = "15s",               \
     .help = "how long the key outlasts an owner that has fallen silent, 100ms to 24h"},           \
    {.name = "wait", .kind = ARGS_TEXT, .placeholder = "DURATION",                                 \
     .help = "give up after so long; without it, wait for ever"},                                  \
    {.name = "no-wait", .kind = ARGS_FLAG, .help = "give up at once when the key is taken"},       \
    {.name = "conflict-exit-code", .kind = ARGS_NUMBER, .placeholder = "N", .fallback = "75",      \
     .number_max = 255, .help = "the exit code of giving up"},                                     \
    {.name = "grace", .kind = ARGS_TEXT, .placeholder = "DURATION", .fallback = "10s",             \
     .help = "how long after SIGTERM the command gets SIGKILL"},                                   \
    SESSION_OPTION_LITERAL
// clang-format on

// Takes the operands KEYSPACE KEY [COMMAND...]. `text` is that of a leader, NULL for a lock.
// Returns the command's exit code, or one of its own.
enum cli_exit lock_hold(struct cli *cli, const char *text);
// Reads KEY, and opens a session for KEYSPACE.
NODISCARD enum cli_exit lock_hold_open(struct cli *cli, struct buf *key, struct session *out);
