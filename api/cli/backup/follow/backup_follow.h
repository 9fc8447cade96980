// SPDX-License-Identifier: Apache-2.0
// backup_follow.h - appends the changes of a keyspace to its log.
// Invariants: nothing above the watch's resolved timestamp is written. The pin moves only to the
//             end of a durable segment. The catalog history is durable up to a segment's end
//             before the segment is.
// Ownership:  borrows what it points to.
// Thread:     one. Others may use the atomic fields.
// See:        docs/how-to/backup.md "Point-in-time recovery";
//             tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/backup_recorder.h"
#include "api/cli/backup/format/backup_log.h"

struct backup_follow {
    struct cli *cli;
    struct session *session;
    struct backup_recorder *recorder;
    const struct backup_log *log;
    char keyspace[BACKUP_NAME_SIZE];  // its name at the end of the last segment
    uint64_t interval_ns;
    uint64_t base;                 // the timestamp of the backup that the log continues
    _Atomic uint64_t saved;        // all changes up to here are durable
    _Atomic uint64_t advanced_ns;  // when the watch or the log last made progress
    atomic_bool stopping;          // save what has been acknowledged, and stop
    bool stopped;                  // that is done
    uint64_t foreign_alerts;       // private: for backup_alert_take_over
    uint64_t renewed;              // private: every shard has renewed the pin since; 0 = unknown
    json_t *settings;              // private: of the last segment
};
void backup_follow_deinit(struct backup_follow *self);

// Pins the keyspace at `at`, or where its history begins for 0. *out_present is above all
// acknowledged commits.
NODISCARD enum status backup_follow_pin(const struct backup_follow *self, uint64_t at,
                                        uint64_t *out_present, struct err *err);
// Renews the pin at `saved`. SNAPSHOT_TOO_OLD: it is not as this log left it.
NODISCARD enum status backup_follow_renew(const struct backup_follow *self, struct err *err);
// Prints `saved` in JSON mode.
void backup_follow_report(const struct backup_follow *self);
// Writes segments until it has `stopped`, or `goes_on` returns false after one. SNAPSHOT_TOO_OLD:
// the log cannot continue from `saved`.
NODISCARD enum status backup_follow_run(struct backup_follow *self, bool (*goes_on)(void *ctx),
                                        void *ctx, struct err *err);
