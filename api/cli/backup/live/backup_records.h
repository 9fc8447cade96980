// SPDX-License-Identifier: Apache-2.0
// backup_records.h - what a backup holds besides rows: pending effects, dead letters and the
// outcomes of committed transactions.
// Invariants: a record is a row with an opaque key and value; its version is when it changed.
//             Sources yield records in any order, and may repeat one. The state at a time, plus the
//             newest change of each key up to T, is the state at T.
// Ownership:  the caller closes a source; it borrows the session, the shelf and the manifest.
// Thread:     one.
// See:        docs/internals/protocols/backup.md; tests/cluster/backup/backup_contents_test.py
#pragma once

#include "api/cli/backup/format/backup_rows.h"
#include "api/cli/session/fan_out.h"

#define BACKUP_OUTCOME_KEPT_US (UINT64_C(24) * 3600 * 1000000)
#define BACKUP_RECORDS_INEXACT \
    "it may lack transaction outcomes, and outbox messages that were consumed while it was taken"

// Opens every change of a range in (after, at]. A pin with `pin_effects` must have been held since
// that time, or reading gives SNAPSHOT_TOO_OLD.
struct backup_source *backup_records_changed(const struct session *session,
                                             const struct fan_range *range, uint64_t after,
                                             uint64_t at);
// Opens the state that a backup holds; it is empty for those of older releases.
struct backup_source *backup_records_open(const struct backup_shelf *shelf,
                                          const struct backup_manifest *backup);

// Opens the outcomes among the records. Closing it leaves them open.
struct backup_source *backup_records_outcomes(struct backup_source *records);

// Adds a state to the session's keyspace, which must have the topics of of->definition. Skips
// `gone` records, and may be repeated. Below cluster version 11 it only warns.
// CLOCK_AHEAD: the cluster's time is below of->timestamp.
NODISCARD enum status backup_records_import(struct cli *cli, const struct session *session,
                                            const struct backup_manifest *of,
                                            struct backup_source *records, struct err *err);

// Opens the state at backup->timestamp, without outcomes up to backup->records.outcomes_after.
// Where no pin has kept it, yields what is still there and sets backup->records.inexact.
struct backup_source *backup_records_of(const struct session *session,
                                        struct backup_manifest *backup);
bool backup_record_is_message(const struct backup_row *row);
