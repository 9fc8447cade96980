// SPDX-License-Identifier: Apache-2.0
// backup_prune.h - removes old backups, with the log and the catalog history that only they need.
// Invariants: an interrupted run leaves only complete chains.
// Ownership:  arguments are borrowed.
// See:        docs/how-to/backup.md "Remove old backups"; tests/cluster/backup/backup_keep_test.py
#pragma once

#include "api/cli/backup/format/backup_format.h"

// Runs `backup prune`, and reports the result.
enum cli_exit backup_prune(struct cli *cli);

struct backup_window {
    const char *cluster_id;
    const char *keyspace;  // NULL = all, and the cluster backups
    const json_t *logs;    // objects with the "id" of each keyspace whose log the caller writes
    uint64_t start;        // every later time must stay restorable
};
// Removes the backups of erased keyspaces, and those that a verified backup from before the window
// has superseded. It may reload the inventory, and fails if that has an unreadable backup.
NODISCARD enum status backup_prune_window(struct cli *cli, struct backup_inventory *inventory,
                                          const struct backup_window *window, struct err *err);
