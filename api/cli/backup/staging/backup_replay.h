// SPDX-License-Identifier: Apache-2.0
// backup_replay.h - the state of a keyspace at any time, from a backup and the log after it.
// Invariants: every segment that is needed has been read and checked before `open` returns. A time
//             in a gap, during an in-place restore or beyond the end of the log is an error.
// Ownership:  borrows the shelf. The caller closes a replay, whatever the status.
// Thread:     one.
// See:        docs/how-to/backup.md "Point-in-time recovery";
//             tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/format/backup_rows.h"

#define BACKUP_LATEST UINT64_MAX

struct backup_replay {
    struct backup_manifest state;  // the backup's, with the time and settings that were reached
    struct backup_source *rows;
    struct backup_source *records;
};

// Checks only that the log reaches `until`, which is not below the backup's timestamp.
NODISCARD enum status backup_replay_check(const struct backup_manifest *backup, uint64_t until,
                                          struct err *err);
NODISCARD enum status backup_replay_open(const struct backup_shelf *shelf,
                                         const struct backup_manifest *backup, uint64_t until,
                                         struct backup_replay *out, struct err *err);
void backup_replay_close(struct backup_replay *self);
// Reads the log from this backup to the next one. CORRUPT: a segment is damaged or missing.
NODISCARD enum status backup_replay_verify(const struct backup_shelf *shelf,
                                           const struct backup_manifest *backup, struct err *err);
