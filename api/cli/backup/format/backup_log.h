// SPDX-License-Identifier: Apache-2.0
// backup_log.h - the segments that `backup follow` has written for one keyspace of one cluster.
// Invariants: a segment has every change in (from, to]. Segments may overlap, and continue any
//             backup of their keyspace.
// Ownership:  a log borrows its store. The caller ends it, whatever the status.
// Thread:     one.
// See:        docs/how-to/backup.md "Point-in-time recovery";
//             tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"

enum { BACKUP_LOG_NAME_SIZE = 96 };

struct backup_segment {
    uint64_t from;
    uint64_t to;  // 0 = unfinished
    uint32_t last_part;
    char salt[BACKUP_SALT_TEXT_SIZE];
};
// Returns the file of one part. Only the last has `to` in its name, and completes the segment.
const char *backup_segment_name(const struct backup_segment *self, uint32_t part,
                                char out[BACKUP_LOG_NAME_SIZE]);

struct backup_log {
    struct backup_store *store;
    char folder[BACKUP_LOG_NAME_SIZE];
    struct backup_segment *segments;  // ordered by `from`
    size_t count;
    uint64_t end;  // the largest `to`
    uint64_t pin;  // of its writer; 0 = none
};

// Lists the log that continues this backup. A missing log is empty.
NODISCARD enum status backup_log_open(struct backup_log *self, const struct backup_manifest *backup,
                                      struct err *err);
// Leaves it all zero.
void backup_log_deinit(struct backup_log *self);
bool backup_shares_log(const struct backup_manifest *a, const struct backup_manifest *b);
// Returns the time of the next finished backup that shares this one's log, or UINT64_MAX.
uint64_t backup_next_timestamp(const struct backup_shelf *shelf,
                               const struct backup_manifest *backup);
// Locks the folder if the store has locks, and gives the log a pin id if it has none:
// `former_pin`, or a new one for 0.
NODISCARD enum status backup_log_claim(struct backup_log *self, uint64_t former_pin,
                                       struct err *err);

// Returns a segment with the changes just above `after`, or NULL. The search starts at `previous`,
// which is NULL or the result for a smaller timestamp.
const struct backup_segment *backup_log_next(const struct backup_log *self,
                                             const struct backup_segment *previous, uint64_t after);
// Returns how far the log continues from `after` without a gap.
uint64_t backup_log_reach(const struct backup_log *self, uint64_t after);
// Returns that for a backup, or its timestamp if the log cannot be listed.
uint64_t backup_reach(const struct backup_manifest *backup);
// Returns that for every backup of the shelf, by its index. The caller frees *out, whatever the
// status.
NODISCARD enum status backup_log_reaches(const struct backup_shelf *shelf, uint64_t **out,
                                         struct err *err);
// Removes the segments that lie between `from` and `until`.
NODISCARD enum status backup_log_trim(const struct backup_log *self, uint64_t from, uint64_t until,
                                      struct err *err);
// Removes the whole log with its folder. Nothing may be writing it.
NODISCARD enum status backup_log_remove(const struct backup_log *self, struct err *err);
