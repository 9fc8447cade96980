// SPDX-License-Identifier: Apache-2.0
// keyspace_options.h - the options and output that the `keyspace` commands share.
#pragma once

#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/session.h"
#include "dataplane/shard/shard_keyspace.h"

// --- The provenance, limit and compaction options of `keyspace create` and `keyspace alter`.
// Invariants: an option that was not given is 0 or false in the message.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py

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
     .number_min = 1, .per_second = true, .help = "bytes read or written per second and node"}, \
    {.name = "compaction", .kind = ARGS_TEXT, .placeholder = "manual|auto",                      \
     .help = "for etcd keyspaces: manual (the default) keeps history until a client compacts "   \
             "it; auto discards it after the retention period"}
// clang-format on

enum { KEYSPACE_OPTIONS_TEXT_SIZE = 192 };

// Reports a usage error if --provenance or --compaction has an unknown value.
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

// --- The placement options that `keyspace create` and `keyspace alter` share.
// Invariants: an option that was not given is 0 or empty in the message.
// Ownership:  a policy borrows its strings from the command line.
// See:        docs/how-to/placement.md "Placement"; tests/cluster/admin/keyspace_test.py

#define POLICY_OPTIONS                                                                             \
    {.name = "voters",                                                                             \
     .kind = ARGS_NUMBER,                                                                          \
     .placeholder = "N",                                                                           \
     .help = "number of voting replicas per shard; must be odd",                                   \
     .number_min = 1,                                                                              \
     .number_max = SHARD_REPLICAS_MAX},                                                            \
        {.name = "survive",                                                                        \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "DOMAIN",                                                                  \
         .help =                                                                                   \
             "failure domain whose loss each shard must survive: node, zone, region, or auto for " \
             "the largest domain of which the cluster has at least three"},                        \
        {.name = "regions",                                                                        \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "A,B",                                                                     \
         .help = "regions that may hold replicas, or `any`"},                                      \
        {.name = "leaders",                                                                        \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "A,B",                                                                     \
         .help = "preferred regions for leaders, in priority order, or `any`"},                    \
        {.name = "read-regions",                                                                   \
         .kind = ARGS_TEXT,                                                                        \
         .placeholder = "A,B",                                                                     \
         .help = "regions that get a non-voting read replica if they have no voter, or `none`"},   \
        {.name = "max-read-age",                                                                   \
         .kind = ARGS_NUMBER,                                                                      \
         .placeholder = "DURATION|none",                                                           \
         .unit = UNITS_US,                                                                         \
         .word = "none",                                                                           \
         .number_min = ARGS_SECOND_US,                                                             \
         .number_max = ARGS_DAY_US,                                                                \
         .help = "maximum staleness of follower reads, also on idle shards"},                      \
        OPERATION_WAIT_OPTION, SHARD_ORDER_LIMIT_OPTION

// Fills and returns `out`, or returns NULL if no option sets a field.
Lightcone__V1__Policy *policy_from_options(const struct cli *cli, Lightcone__V1__Policy *out);
// Prints the node's warnings and then, with --wait, waits until the shards meet the policy.
enum cli_exit policy_follow(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                            char *const *warnings, size_t warning_count);
// Waits until each shard is led from the best region for leaders in which it has a fit voter.
enum cli_exit policy_wait_for_leaders(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                                      const struct wait *limit);
// Prints the policy and ends the line.
void policy_print(struct cli *cli, const Lightcone__V1__Policy *policy);
// Returns "etcd", "strict" or "-".
const char *policy_mode(const Lightcone__V1__Keyspace *keyspace);

// --- How the `keyspace` commands report active-active keyspaces.
// Invariants: in JSON, such a keyspace is an object with its base `name` and an array of `homes`.
// See:        docs/how-to/active-active-operations.md; tests/cluster/regions/homes_admin_test.py

// Prints the warnings, waits for the placement of each home with --wait, and prints the homes.
enum cli_exit homes_report(struct cli *cli, Lightcone__V1__Keyspace *const *homes, size_t count,
                           char *const *warnings, size_t warning_count);

// Adds "state" and "sources" to the home's object, and a row for each source to `out`.
void homes_describe_lag(struct columns *out, json_t *object, const Lightcone__V1__HomeStatus *home);
#define HOMES_LAG_LAYOUT "~HOME, STATE, SOURCE, LINK, >LAG"
// Runs `keyspace list --lag`.
enum cli_exit homes_list_lag(struct cli *cli);
