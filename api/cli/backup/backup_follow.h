// SPDX-License-Identifier: Apache-2.0
// backup_follow.h - appends the changes of a keyspace to its log.
// Invariants: nothing above the watch's resolved timestamp is written. The pin moves only to the
//             end of a durable segment.
// Ownership:  borrows what it points to.
// Thread:     one.
// See:        docs/how-to/point-in-time-recovery.md "Point-in-time recovery";
//             tests/e2e/backup_follow_test.py
#pragma once

#include "api/cli/backup/format/backup_log.h"
#include "api/cli/session/session.h"

struct backup_follow {
    struct cli *cli;
    const struct session *session;
    const char *keyspace;
    const struct backup_log *log;
    uint64_t interval_ns;
    uint64_t base;   // the timestamp of the backup that the log continues
    uint64_t saved;  // all changes up to here are durable
};

// Pins the keyspace at `at`, or where its history begins for 0. *out_present is above all
// acknowledged commits.
NODISCARD enum status backup_follow_pin(const struct backup_follow *self, uint64_t at,
                                        uint64_t *out_present, struct err *err);
// Writes segments until an error. After an interrupt it saves all that was acknowledged by then,
// and returns OK. SNAPSHOT_TOO_OLD: the log cannot continue from `saved`. NOT_FOUND: the keyspace
// has lost its name.
NODISCARD enum status backup_follow_run(struct backup_follow *self, struct err *err);
