// SPDX-License-Identifier: Apache-2.0
// backup_home_records.h - imports outbox messages and transaction outcomes into new homes.
// Invariants: a message goes to one home. An outcome goes wherever its retry may arrive.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_restore_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/backup/format/backup_rows.h"

// Where records go. The fields after `to` may be zero.
struct backup_home_records {
    struct cli *cli;
    const struct session *session;
    const struct backup_homes *to;
    bool replaces;
    // By home number of the source: the replaced keyspace supersedes its records up to this time.
    uint64_t superseded[SHARD_HOME_NUMBERS];
    uint32_t drained;  // a bit for each such number whose messages have probably been delivered
};

// Returns the home number, or 0 for an ordinary keyspace.
uint32_t backup_home_index(uint32_t keyspace);
// Returns the place in `to` of the home that takes the messages of a region.
size_t backup_home_records_place(const struct backup_home_records *self, const char *region);
// Imports one home's records. They go to the home in its region. Without one, the first home takes
// its messages, and all take its outcomes.
NODISCARD enum status backup_home_import(const struct backup_home_records *self,
                                         const struct backup_manifest *of,
                                         struct backup_source *records, struct err *err);
// The same for a home of the source, without superseded records. The restored rows may lack its
// commits after `complete_until`, so their retries will be refused.
NODISCARD enum status backup_home_import_source(const struct backup_home_records *self,
                                                const struct backup_manifest *of,
                                                struct backup_source *records,
                                                uint64_t complete_until, struct err *err);
