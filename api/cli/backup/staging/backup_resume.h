// SPDX-License-Identifier: Apache-2.0
// backup_resume.h - keeps `restore --resume` from starting a restore a second time.
// Invariants: from cluster version 11, a keyspace's fence holds the plan of its last --replace.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/backup/backup_staging.h"

// Stores the plan in the session's keyspace, which will be renamed. May be repeated.
NODISCARD enum status backup_resume_record(const struct session *staging, struct backup_plan plan,
                                           struct err *err);

// Checks an order with --resume that has nothing to continue. NOT_FOUND: it would replace an
// active-active keyspace. An ordinary one is restored again, as in release 0.3.
NODISCARD enum status backup_resume_check_new(const struct session *session,
                                              const struct backup_restore *order, struct err *err);
// Checks any order with --resume. ALREADY_EXISTS: it has begun at another time.
// The session's keyspace is the target, or 0.
NODISCARD enum status backup_resume_check(struct cli *cli, const struct session *target,
                                          const struct backup_restore *order, struct err *err);

// Sets *at to the time of an unfinished restore from this backup's keyspace, if that is the time of
// a backup or, with a log, the end of a segment after this backup.
enum cli_exit backup_resume_find_time(struct cli *cli, const struct backup_shelf *shelf,
                                      struct backup_restore order, bool has_log, uint64_t *at);

struct backup_resume_all {
    struct cli *cli;
    const struct backup_manifest *const *members;  // in the order of the restore; ends with NULL
    uint64_t timestamp;                            // or BACKUP_LATEST
    bool is_newest;                                // the command names no time and no backup
    bool swap;
};
// Counts the members that `restore --all --replace` has finished.
NODISCARD enum status backup_resume_count(const struct session *session,
                                          const struct backup_resume_all *all, size_t *out,
                                          struct err *err);
