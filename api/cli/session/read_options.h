// SPDX-License-Identifier: Apache-2.0
// read_options.h - how new a read is to be, as the line asks for it, and what its answer says.
// Invariants: options that contradict one another are refused, none is passed over in silence.
// Ownership:  none.
// Thread:     one.
// See:        api/cli/command_kv_get.c, api/cli/command_kv_scan.c; tests/unit/api/cli/cli_test.c
#pragma once

#include "api/cli/session/session.h"

// Reads --consistency and what belongs to it.
NODISCARD enum cli_exit read_options_take(struct cli *cli, struct lc_snapshot *out);
// Reads an option that is a timestamp; 0 = not given.
NODISCARD enum cli_exit read_options_timestamp(struct cli *cli, const char *name, uint64_t *out);
// --verbose: the certificate in full; --show-token: the session token, also with --quiet.
void read_options_note(struct cli *cli, const struct session *session,
                       const struct lc_certificate *certificate);

#define READ_OPTIONS                                                                             \
    {.name = "consistency",                                                                      \
     .kind = ARGS_CHOICE,                                                                        \
     .placeholder = "WORD",                                                                      \
     .help = "strong (the newest), read-index (the same, confirmed by a majority), strict (and " \
             "all keys at one instant), session (what --session saw), bounded (at most "         \
             "--max-staleness old), at (exactly --at), any (whatever a replica has)",            \
     .fallback = "strong",                                                                       \
     .choices = "strong|read-index|strict|session|bounded|at|any"},                              \
        {.name = "at",                                                                           \
         .kind = ARGS_TEXT,                                                                      \
         .placeholder = "TIMESTAMP",                                                             \
         .help =                                                                                 \
             "the state at a timestamp, a time with its zone, a Unix time, or an age like -5m"}, \
        {.name = "max-staleness",                                                                \
         .kind = ARGS_TEXT,                                                                      \
         .placeholder = "DURATION",                                                              \
         .help = "how old it may be: 500ms, 2s, 5m"},                                            \
        {.name = "session",                                                                      \
         .kind = ARGS_TEXT,                                                                      \
         .placeholder = "TOKEN",                                                                 \
         .help = "a token of --show-token, or the timestamp of a commit: what was seen or "      \
                 "written up to there is there"},                                                \
        {.name = "at-least",                                                                     \
         .kind = ARGS_TEXT,                                                                      \
         .placeholder = "TIMESTAMP",                                                             \
         .help = "read at or above this timestamp, with any consistency"},                       \
        {.name = "verbose",                                                                      \
         .kind = ARGS_FLAG,                                                                      \
         .help = "show the whole certificate, and when rows end"},                               \
    {                                                                                            \
        .name = "show-token", .kind = ARGS_FLAG,                                                 \
        .help = "print the token for the next --session, on standard error"                      \
    }
