// SPDX-License-Identifier: Apache-2.0
// home.h - active-active keyspaces in data commands: the session's home, and concurrent values.
// Invariants: a command that continues an earlier one does not choose a home by itself.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/how-to/active-active.md; tests/cluster/regions/homes_data_test.py
#pragma once

#include "api/client/lightcone_homes.h"
#include "api/toolkit/session/session.h"

// Sets the session's keyspace and home. On failure, it leaves the session unchanged.
NODISCARD enum status home_resolve(struct session *session, const char *name, struct err *err);
// INVALID_ARGUMENT if the name is bare, but the command or one of its options needs a full one.
NODISCARD enum status home_check_name(const struct cli *cli, const struct session *session,
                                      const struct session_options *options, struct err *err);
// Returns the name under which a later command finds the same data.
const char *home_full_name(const struct session *session, const char *name);

// Adds the row's concurrent values under `name`, if it has any.
void home_json_others(json_t *object, const char *name, const struct lc_row *row);
// Prints them on standard error.
void home_warn_of_others(struct cli *cli, struct slice key, const struct lc_row *row);
// Warns that a copy lacks the concurrent values of `rows` rows. Even --quiet does not hide it.
void home_warn_of_omitted(struct cli *cli, const char *keyspace, uint64_t rows);
// Finds out whether `keyspace`, which may be NULL, is a home that is catching up. Such a home may
// lack rows, or hold parts of transactions. Fails if its state is unknown.
NODISCARD enum status home_is_catching_up(struct lc_client *client, const char *keyspace,
                                          bool *out_catching_up, struct err *err);
// Warns if it is known to be, even with --quiet.
void home_warn_if_incomplete(struct cli *cli, struct lc_client *client, const char *keyspace);
