// SPDX-License-Identifier: Apache-2.0
// policy.h - the placement options that `keyspace create` and `keyspace alter` share.
// Invariants: an option that was not given is 0 or empty in the message.
// Ownership:  a policy borrows its strings from the command line.
// Thread:     one.
// See:        docs/how-to/placement.md "Placement"; tests/cluster/admin/keyspace_test.py
#pragma once

#include "api/cli/base/wait.h"
#include "api/cli/session/operation.h"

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
// Tells whether `actual` has every field that `wanted` sets. Either may be NULL.
bool policy_includes(const Lightcone__V1__Policy *actual, const Lightcone__V1__Policy *wanted);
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
