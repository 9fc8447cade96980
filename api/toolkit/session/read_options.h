// SPDX-License-Identifier: Apache-2.0
// read_options.h - how new a read is to be, as the line asks for it, and what its answer says.
// Invariants: options that contradict one another are refused, none is passed over in silence.
// Ownership:  none.
// Thread:     one.
// See:        api/cli/kv/command_kv_get.c, api/cli/kv/command_kv_scan.c;
//             tests/unit/api/cli/cli_test.c
#pragma once

#include "api/toolkit/session/session.h"

// Reads --consistency and what belongs to it.
NODISCARD enum cli_exit read_options_take(struct cli *cli, struct lc_snapshot *out);
// Reads an option that is a timestamp; 0 = not given.
NODISCARD enum cli_exit read_options_timestamp(struct cli *cli, const char *name, uint64_t *out);
// --verbose: the certificate in full; --show-token: the session token, also with --quiet.
void read_options_note(struct cli *cli, const struct session *session,
                       const struct lc_certificate *certificate);

#define READ_OPTIONS                                                                               \
    {.name = "consistency",                                                                        \
     .kind = ARGS_CHOICE,                                                                          \
     .placeholder = "LEVEL",                                                                       \
     .help =                                                                                       \
         "consistency level: strong (latest data), read-index (latest data, confirmed by a "       \
         "quorum), strict (latest data, with all keys read at one instant), session (at least as " \
         "new as --session), bounded (no older than --max-staleness), at (as of --at), or any "    \
         "(whatever a replica has)",                                                               \
     .fallback = "strong",                                                                         \
     .choices = "strong|read-index|strict|session|bounded|at|any"},                                \
        {.name = "at",                                                                             \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "TIMESTAMP",                                                               \
         .help =                                                                                   \
             "read as of this time: a commit timestamp, a time with a time zone, a Unix time, or " \
             "a relative time such as -5m"},                                                       \
        {.name = "max-staleness",                                                                  \
         .kind = ARGS_NUMBER,                                                                      \
         .placeholder = "DURATION",                                                                \
         .unit = UNITS_US,                                                                         \
         .number_min = 1,                                                                          \
         .number_max = UINT64_MAX,                                                                 \
         .help = "allow data that is stale by up to this duration, such as 500ms or 2s"},          \
        {.name = "session",                                                                        \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "TOKEN",                                                                   \
         .help = "session token from --show-token, or a commit timestamp; the read reflects "      \
                 "everything seen or written up to that point"},                                   \
        {.name = "at-least",                                                                       \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "TIMESTAMP",                                                               \
         .help = "read at or after this timestamp, at any consistency level"},                     \
        {.name = "verbose",                                                                        \
         .kind = ARGS_FLAG,                                                                        \
         .help = "show the full read proof and expiry times"},                                     \
    {                                                                                              \
        .name = "show-token", .kind = ARGS_FLAG,                                                   \
        .help = "print a token for --session to standard error"                                    \
    }
