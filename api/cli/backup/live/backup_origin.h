// SPDX-License-Identifier: Apache-2.0
// backup_origin.h - tells the backups of several clusters apart, where they share a store.
// Invariants: a backup without a cluster id, as older releases write it, is never called foreign.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md "Several clusters"; tests/cluster/backup/backup_store_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"
#include "api/cli/session/session.h"

// Returns the id of the session's cluster.
NODISCARD enum status backup_origin_ask(const struct session *session,
                                        char out[BACKUP_CLUSTER_ID_SIZE], struct err *err);
bool backup_is_foreign(const struct backup_manifest *backup, const char *cluster_id);

// Returns the id that a backup must have to be chosen: the connected cluster's if several have
// backups of `keyspace` (NULL = any) and --backup is not given, else "". Reports a failure.
NODISCARD enum cli_exit backup_origin_required(struct cli *cli, const struct backup_shelf *shelf,
                                               const char *keyspace,
                                               char out[BACKUP_CLUSTER_ID_SIZE]);
bool backup_origin_fits(const struct backup_manifest *backup, const char *required);
// Sets the error for when no backup fits.
enum status backup_origin_ambiguous(struct err *err);
