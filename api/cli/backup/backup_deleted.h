// SPDX-License-Identifier: Apache-2.0
// backup_deleted.h - finds the backups of deleted keyspaces, for `backup prune`.
// Invariants: a keyspace counts as deleted only if the latest snapshot of the catalog history lacks
//             it, and is later than all its backups. Until that erasure, it can be undeleted.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md "Remove old backups"; tests/e2e/backup_catalog_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"

// Adds the backups of keyspaces that were deleted at least `age_us` ago to the object `out`, as
// folder -> the keyspace's name in its last backup. Adds folder -> false for the last finished
// backup of each keyspace that still exists, and folder -> null for those of a keyspace that is
// missing from the catalog without proof of its deletion.
NODISCARD enum status backup_deleted_find(const struct backup_shelf *shelf, uint64_t age_us,
                                          json_t *out, struct err *err);
