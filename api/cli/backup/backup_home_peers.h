// SPDX-License-Identifier: Apache-2.0
// backup_home_peers.h - what a restore takes from the source's homes besides the rows of one: their
// outboxes and outcomes, and the list of writes that it loses.
// Invariants: a message goes to one home. An outcome goes wherever its retry may arrive.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/home-restore.md; tests/e2e/homes_backup_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/backup/backup_restore.h"

struct backup_home_merge {
    struct cli *cli;
    const struct backup_restore *order;
    const struct session *session;
    const struct backup_homes *to;  // of the staging keyspace
    uint32_t carried;               // a bit for each home number whose saved records are outdated
    json_t *report;                 // an array, which gains an item for each other home
};

// Lists the homes that the source had, as far as that is known.
void backup_home_saved(const struct backup_restore *order, struct backup_homes *out);
// Imports one home's records. They go to the home in its region. Without one, the first home takes
// its messages, and all take its outcomes.
NODISCARD enum status backup_home_import(const struct backup_home_merge *self,
                                         const struct backup_manifest *of,
                                         struct backup_source *records, struct err *err);
// Imports the records of all homes of the source, and compares their rows with the restored ones.
NODISCARD enum status backup_home_merge(const struct backup_home_merge *self, struct err *err);
// Prints the losses in a report.
void backup_home_print_losses(FILE *out, const char *loaded, const json_t *report);
