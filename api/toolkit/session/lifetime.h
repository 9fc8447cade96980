// SPDX-License-Identifier: Apache-2.0
// lifetime.h - key expiry in options and in output.
// Invariants: a row without an end is printed without a word about ends. A pipe gets none in text
//             unless --verbose asks, since scripts take the rest of a line for the value.
// Ownership:  values; a mutation points to its key and value.
// Thread:     one.
// See:        docs/how-to/ttl.md; tests/cluster/cli/expiry_command_test.py
#pragma once

#include "api/client/lightcone.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/session.h"
#include "txn/command/command_expiry.h"

struct lifetime {
    enum { LIFETIME_DEFAULT, LIFETIME_FOR, LIFETIME_UNTIL } kind;
    uint64_t amount;  // FOR: milliseconds; UNTIL: a timestamp, 0 = never
};

// Reads a duration, or "never", whose amount is 0. INVALID_ARGUMENT.
NODISCARD enum status lifetime_parse_ttl(const char *text, struct lifetime *out, struct err *err);
// Reads a point in time. INVALID_ARGUMENT.
NODISCARD enum status lifetime_parse_end(const char *text, struct lifetime *out, struct err *err);
// Reads --ttl; LIFETIME_DEFAULT without it.
struct lifetime lifetime_ttl(const struct cli *cli);
// Reads --ttl or --expires-at.
NODISCARD enum cli_exit lifetime_take(struct cli *cli, struct lifetime *out);

struct lc_mutation lifetime_put(struct lifetime self, struct slice key, struct slice value);

// Call before writing a counter, set or register. A request cannot say that the lack of a TTL is
// deliberate, so the node would warn. With --ttl never, this mutes the nodes' warnings until the
// command ends.
void lifetime_accept_no_ttl(struct lifetime ttl);
// Looks up the keyspace's default TTL; 0 = none.
NODISCARD enum status lifetime_default_ms(const struct session *session, uint64_t *out_ttl_ms,
                                          struct err *err);
// Returns a keyspace's default as --ttl takes it.
const char *lifetime_format_ttl(uint64_t ttl_ms, char out[TEXT_SIZE]);
// Adds "expires_at" and "expires_at_text" unless the end is 0.
void lifetime_json(json_t *object, uint64_t expires_at);
// Returns whether lines of text show ends: on a terminal or with --verbose, never with --quiet.
bool lifetime_is_shown(const struct cli *cli);
// Puts the row's end in front of the newline that `line` ends with, if it has one to show.
void lifetime_add_field(const struct cli *cli, struct buf *line, const struct lc_row *row);

#define LIFETIME_TTL_OPTION(text)                                                              \
    {                                                                                          \
        .name = "ttl", .kind = ARGS_NUMBER, .placeholder = "DURATION|never", .unit = UNITS_US, \
        .word = "never", .number_min = 1000, .number_max = COMMAND_TTL_MS_MAX * 1000,          \
        .help = (text)                                                                         \
    }
#define LIFETIME_VERBOSE_OPTION                                            \
    {                                                                      \
        .name = "verbose", .kind = ARGS_FLAG,                              \
        .help = "show expiry times even when the output is not a terminal" \
    }
