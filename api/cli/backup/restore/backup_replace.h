// SPDX-License-Identifier: Apache-2.0
// backup_replace.h - one run of an in-place restore, once the staging keyspace is filled.
// Invariants: a run may die at any point; all that the next one needs is in the cluster. Nothing
//             that an abort could not undo happens before the decision to finish.
// Ownership:  arguments are borrowed. The client belongs to the restore afterwards.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/backup/backup_staging.h"

// Seals the staging keyspace with its plan unless it has one, and finishes or aborts the restore.
// Reports the result or the failure.
enum cli_exit backup_replace(struct cli *cli, const struct backup_restore *order,
                             const struct session *target, const struct backup_staging *staging);

// Resumes or aborts an unfinished restore that no longer needs its source, or refuses the order
// because of one. A timestamp of 0 accepts any. Returns false, and reports nothing, if the caller
// is to go on with the source.
bool backup_replace_take_over(struct cli *cli, const struct backup_restore *order,
                              uint64_t timestamp, enum cli_exit *out_exit);

// Reports a failure, with the commands that can still resume or abort the restore.
enum cli_exit backup_replace_fail(struct cli *cli, const struct backup_restore *order,
                                  const struct session *target,
                                  const struct backup_staging *staging, const struct err *err);
