// SPDX-License-Identifier: Apache-2.0
// backup_home_restore.h - restores into an active-active keyspace.
// Invariants: a home never goes back in time, so the result is always a new keyspace. It gets its
//             name only when every home has all its rows.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/backup_home_peers.h"
#include "api/cli/backup/backup_staging.h"

// Creates homes in `regions`. Reports the result or the failure.
enum cli_exit backup_home_restore(struct cli *cli, struct backup_home_peers *source,
                                  const struct session *session,
                                  const struct backup_homes *regions);
// Deletes the staging keyspace of such a restore, if any, and lifts its fences. Reports likewise.
enum cli_exit backup_home_abort(struct cli *cli, const struct backup_restore *order,
                                const struct session *session,
                                const struct backup_staging *staging);
