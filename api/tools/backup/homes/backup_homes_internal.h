// SPDX-License-Identifier: Apache-2.0
// backup_homes_internal.h - the steps of backup_home_restore.
// See:        docs/internals/protocols/restore.md
#pragma once

#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

// --- Writes the rows of a restore into a new active-active keyspace.
// Invariants: after success, every home has exactly the source's rows. It may be repeated.
// See:        tests/cluster/regions/homes_backup_test.py

struct backup_home_load {
    struct cli *cli;
    const struct backup_restore *spec;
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

// --- Passes the outboxes and outcomes of a replaced keyspace to new homes.
// Invariants: an old home is fenced from its last copy until after the swap, so nothing is left to
//             copy then. Every step may be repeated.
// See:        tests/cluster/regions/homes_restore_test.py

struct backup_old_home {
    bool is_serving;
    struct backup_lineage lineage;
    uint64_t copied_until;
    uint64_t run;     // of its fence; 0 = none
    uint64_t frozen;  // the timestamp of that fence
};

struct backup_home_handover {
    const struct backup_home_peers *source;
    const struct backup_homes *old;  // none without --replace
    struct backup_home_records *to;
    struct backup_plan plan;  // without numbers of rows, which leaves room for a lineage
    // Read-only.
    bool is_related;  // the replaced keyspace is the source, or was restored from it
    uint64_t frozen;  // above all commits of the old homes
    // Private.
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    struct backup_old_home homes[SHARD_HOME_NUMBERS];  // by index in `old`
};

// Refuses a target that another restore has fenced. The staging keyspace need not exist yet.
NODISCARD enum status backup_home_handover_check(const struct backup_home_handover *self,
                                                 const char *staging, struct err *err);
// Copies most outcomes, and tells `to` which records of the source are outdated.
NODISCARD enum status backup_home_handover_begin(struct backup_home_handover *self,
                                                 struct err *err);
// Fences the old homes, copies the rest, and stores the plan and lineage in each new home.
NODISCARD enum status backup_home_handover_finish(struct backup_home_handover *self,
                                                  struct err *err);
// Lifts the fences after the swap, and warns if that fails.
void backup_home_handover_release(const struct backup_home_handover *self);
// Lifts the fence that an interrupted handover has left in the session's keyspace, if any, and then
// sets *lifted.
NODISCARD enum status backup_home_handover_abort(const struct session *home, bool *lifted,
                                                 struct err *err);
