// SPDX-License-Identifier: Apache-2.0
// backup_report.h - prints the result of a restore.
// Invariants: with --format json, exactly one value is printed.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/backup/backup_locks.h"
#include "api/cli/backup/backup_plan.h"
#include "api/cli/backup/backup_restore.h"

// Reports a failure while the staging keyspace is filled, with the commands that resume and abort.
enum cli_exit backup_report_failure(struct cli *cli, const struct backup_restore *order,
                                    const struct err *err);

// The counts are those of this run.
struct backup_report {
    struct backup_locks locks;
    bool in_place;
    bool aborted;
    bool has_topics;
    uint64_t rows_changed;
    uint64_t dead_letters;
    uint64_t requeued;
    uint64_t fenced_us;
    uint64_t previous;    // the last timestamp at which the keyspace had its previous rows
    json_t *other_homes;  // of an active-active source; see backup_home_peers.h. May be NULL
    // Of an active-active result.
    const struct backup_homes *homes;
    uint64_t stocks;
    bool swapped;
};

void backup_report_print(struct cli *cli, const struct backup_restore *order,
                         const struct backup_plan *plan, const struct backup_report *report);
