// SPDX-License-Identifier: Apache-2.0
// backup_segment.h - writes and reads one segment of a backup's log.
// Invariants: a read succeeds only if the segment is complete and has its original name.
// Ownership:  the log is borrowed. A visitor borrows the row.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files";
//             tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/format/backup_log.h"
#include "api/cli/backup/format/backup_object.h"

// By value in files. Each entry is a backup_row.
enum backup_entry {
    BACKUP_ENTRY_ROW,
    BACKUP_ENTRY_RECORD,    // see backup_records.h
    BACKUP_ENTRY_FENCE,     // a restore was in progress from `version` up to `expires_at`
    BACKUP_ENTRY_SETTINGS,  // JSON: the keyspace's definition, retention_ms and ttl_ms
    BACKUP_ENTRY_END,  // `version` is the segment's end, `expires_at` a checksum of all entries
    BACKUP_ENTRY_PROGRESS,  // a home's crdt_progress from `version` on
    BACKUP_ENTRY_COUNT,
};
// The key of the entries that need none.
#define BACKUP_ENTRY_KEY SLICE_LITERAL("-")

// The first error is kept in `err`, and makes the later calls do nothing.
struct backup_segment_writer {
    struct err err;
    struct backup_segment segment;
    // Private.
    const struct backup_log *log;
    struct backup_codec codec;
    uint32_t crc;
    struct buf block;
    struct buf part;
};
void backup_segment_writer_init(struct backup_segment_writer *self, const struct backup_log *log,
                                uint64_t from);
void backup_segment_writer_deinit(struct backup_segment_writer *self);
void backup_segment_add(struct backup_segment_writer *self, enum backup_entry kind,
                        const struct backup_row *row);
// Makes the segment durable.
NODISCARD enum status backup_segment_finish(struct backup_segment_writer *self, uint64_t to,
                                            struct err *err);

typedef enum status (*backup_entry_fn)(void *ctx, enum backup_entry kind,
                                       const struct backup_row *row, struct err *err);
// Visits all entries but END. What it has shown is void if it fails. `visit` may be NULL.
NODISCARD enum status backup_segment_read(const struct backup_log *log,
                                          const struct backup_segment *segment,
                                          backup_entry_fn visit, void *ctx, struct err *err);
