// SPDX-License-Identifier: Apache-2.0
// backup_prune.h - removes old backups, with the log and the catalog history that only they need.
// Invariants: an interrupted run leaves only complete chains.
// Ownership:  arguments are borrowed.
// See:        docs/how-to/backup.md "Remove old backups"; tests/cluster/backup/backup_keep_test.py
#pragma once

#include "api/tools/backup/format/backup_format.h"

// Reports a usage error if this option, an age that decides which backups go, is written like "6m".
// Other backup tools read that as months.
enum cli_exit backup_prune_check_age(struct cli *cli, const char *option);
// Runs `backup prune`, and reports the result.
enum cli_exit backup_prune(struct cli *cli);

struct backup_window {
    const char *cluster_id;
    const char *keyspace;  // NULL = all, and the cluster backups
    const json_t *logs;    // objects with the "id" and "pin" of each log that the caller writes
    uint64_t start;        // every later time must stay restorable
};
// Returns whether a follower of the log with this pin has taken the backup.
bool backup_prune_is_own(const struct backup_manifest *backup, uint64_t log_pin);
// Removes the followers' own backups and log, if the keyspace is erased or if a verified one from
// before the window has superseded them. It may reload the inventory, and fails if that has an
// unreadable backup.
NODISCARD enum status backup_prune_window(struct cli *cli, struct backup_inventory *inventory,
                                          const struct backup_window *window, struct err *err);
