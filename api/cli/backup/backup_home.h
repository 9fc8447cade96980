// SPDX-License-Identifier: Apache-2.0
// backup_home.h - backups of the homes of active-active keyspaces.
// Invariants: a home is restored only into an ordinary keyspace, and is never replaced.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/how-to/active-active.md; tests/e2e/homes_backup_test.py
#pragma once

#include "api/cli/backup/format/backup_manifest.h"
#include "api/cli/session/session.h"

// FAILED_PRECONDITION if the name belongs to an active-active keyspace or one of its homes.
NODISCARD enum status backup_home_check_target(const struct session *session, const char *name,
                                               struct err *err);
// Writes and returns the name that `restore --all` uses: "carts@eu" becomes "carts-eu".
const char *backup_home_target(const struct backup_manifest *backup, char out[BACKUP_NAME_SIZE]);
// Checks the NULL-terminated members of `restore --all` before anything is restored.
NODISCARD enum status backup_home_check_all(const struct backup_manifest *const *members,
                                            bool replace, struct err *err);
