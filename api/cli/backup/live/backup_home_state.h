// SPDX-License-Identifier: Apache-2.0
// backup_home_state.h - saves what a restore needs to merge the homes: their replication progress.
// Invariants: a manifest has a progress only if all of its rows have their state.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_restore_test.py
#pragma once

#include "api/cli/backup/format/backup_rows.h"
#include "api/cli/session/session.h"
#include "txn/crdt/crdt.h"

#define BACKUP_HOME_PROGRESS "progress"  // in a definition, in base64

// Returns whether the session's keyspace is a home, and its backups may hold its state.
bool backup_home_saves_state(const struct session *session);
// Asks for the cluster version, unless the answer cannot change that result. A follower connects
// without asking, and may outlive an upgrade.
NODISCARD enum status backup_home_update_version(struct session *session, struct err *err);
// Adds the progress at its timestamp to the description of such a home.
NODISCARD enum status backup_home_read_progress(const struct session *session,
                                                struct backup_manifest *of, struct err *err);
// Returns false if the home cannot be merged. Otherwise the caller ends *out, which was zero.
bool backup_home_progress(const struct backup_manifest *of, struct crdt_progress *out);

// Decodes the entries of a row. The caller ends *out, also after CORRUPT.
NODISCARD enum status backup_home_entries(const struct backup_row *row, uint32_t home,
                                          struct crdt *out);
// Returns whether a scanned row holds only the remains of a deleted counter.
bool backup_home_is_tombstone(const struct backup_row *row);
