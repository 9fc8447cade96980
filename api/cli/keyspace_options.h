// SPDX-License-Identifier: Apache-2.0
// keyspace_options.h - the provenance and limit options of `keyspace create` and `keyspace alter`.
// Invariants: an option that was not given is 0 or false in the message.
// Ownership:  values.
// Thread:     one.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py
#pragma once

#include "api/cli/session/session.h"
#include "dataplane/shard/shard_keyspace.h"

// clang-format off
#define KEYSPACE_LIMIT .kind = ARGS_NUMBER, .word = "none", .number_max = SHARD_LIMIT_MAX
#define KEYSPACE_OPTIONS                                                                         \
    {.name = "provenance", .kind = ARGS_TEXT, .placeholder = "on|off",                           \
     .help = "record the user and transaction that wrote each version"},                         \
    {.name = "max-size", KEYSPACE_LIMIT, .placeholder = "SIZE|none", .unit = UNITS_BYTES,        \
     .number_min = 1 << 20, .help = "storage quota, such as 50GiB"},                             \
    {.name = "max-ops", KEYSPACE_LIMIT, .placeholder = "N|none", .number_min = 1,                \
     .help = "keys read or written per second and node"},                                        \
    {.name = "max-bandwidth", KEYSPACE_LIMIT, .placeholder = "SIZE|none", .unit = UNITS_BYTES,   \
     .number_min = 1, .per_second = true, .help = "bytes read or written per second and node"}
// clang-format on

#define KEYSPACE_OPTIONS_TOO_NEW \
    "provenance and limits require cluster version 12: run `lightcone cluster upgrade`"

enum { KEYSPACE_OPTIONS_TEXT_SIZE = 192 };

// Reports a usage error unless --provenance is absent, on or off.
enum cli_exit keyspace_options_check(struct cli *cli);
// Fills and returns `out`, or returns NULL if none of the options was given.
Lightcone__V1__KeyspaceOptions *keyspace_options_parse(const struct cli *cli,
                                                       Lightcone__V1__KeyspaceOptions *out);
// Returns "provenance on, max-size 8MiB", or "none" for NULL.
const char *keyspace_options_format(const Lightcone__V1__KeyspaceOptions *options,
                                    char out[KEYSPACE_OPTIONS_TEXT_SIZE]);
// Prints a line with the label and the options, if the keyspace has any.
void keyspace_options_print(struct cli *cli, const char *label,
                            const Lightcone__V1__Keyspace *keyspace);
