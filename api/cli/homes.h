// SPDX-License-Identifier: Apache-2.0
// homes.h - how the `keyspace` commands report active-active keyspaces.
// Invariants: in JSON, such a keyspace is an object with its base `name` and an array of `homes`.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/active-active-operations.md; tests/cluster/regions/homes_admin_test.py
#pragma once

#include "api/cli/session/session.h"

// Prints the warnings, waits for the placement of each home with --wait, and prints the homes.
enum cli_exit homes_report(struct cli *cli, Lightcone__V1__Keyspace *const *homes, size_t count,
                           char *const *warnings, size_t warning_count);

// Adds `state` and `sources` to a home's JSON object.
void homes_add_json(json_t *object, const Lightcone__V1__HomeStatus *home);
// Prints one row for each home and source.
void homes_print_lag(struct cli *cli, const Lightcone__V1__KeyspaceHomesResponse *list);
// Runs `keyspace list --lag`.
enum cli_exit homes_list_lag(struct cli *cli);
