// SPDX-License-Identifier: Apache-2.0
// report_window.h - the options --from and --to.
// Invariants: none.
// Ownership:  values.
// Thread:     the main thread.
// See:        docs/how-to/use-the-cli.md "Times"
#pragma once

#include "api/cli/base/cli.h"

// Microseconds since 1970; 0 = not given.
struct report_window {
    uint64_t from_us;
    uint64_t to_us;
};

#define REPORT_WINDOW_OPTIONS                                                   \
    {.name = "from",                                                            \
     .kind = ARGS_TEXT,                                                         \
     .placeholder = "TIMESTAMP",                                                \
     .help = "start at this time, such as -8h (default: the oldest log line)"}, \
    {                                                                           \
        .name = "to", .kind = ARGS_TEXT, .placeholder = "TIMESTAMP",            \
        .help = "end at this time (default: the newest log line)"               \
    }

// Reports an invalid time or an empty period as a usage error.
NODISCARD enum cli_exit report_window_parse(struct cli *cli, struct report_window *out);
uint64_t report_window_now_us(void);
