// SPDX-License-Identifier: Apache-2.0
// backup_home_load.h - writes the rows of a restore into a new active-active keyspace.
// Invariants: after success, every home has exactly the source's rows. It may be repeated.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/backup/backup_restore.h"

struct backup_home_load {
    struct cli *cli;
    const struct backup_restore *order;
    const struct session *session;  // of the home that takes the rows
    const struct backup_homes *homes;
    bool resumes;
    // Results.
    struct digest rows;
    uint64_t stocks;
    uint64_t unknown_counters;  // may have been stocks, but were restored as counters
};

// FAILED_PRECONDITION: a row does not suit an active-active keyspace.
NODISCARD enum status backup_home_load(struct backup_home_load *self, struct err *err);
