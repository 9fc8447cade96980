// SPDX-License-Identifier: Apache-2.0
// backup_log_reader.h - reads consecutive segments of a log, and prefetches those that follow.
// Invariants: the store bounds the memory. Prefetching changes no result.
// Ownership:  the log is borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md "Transfers"; tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "api/cli/backup/format/backup_segment.h"

struct backup_log_reader {
    // Private.
    const struct backup_log *log;
    uint64_t until;
    const struct backup_segment *ahead;  // has the next part to prefetch; NULL = there is none
    uint32_t ahead_part;
    size_t visited_size;  // since the last attempt to prefetch
    backup_entry_fn visit;
    void *ctx;
};

// The caller intends to read from `after` until a segment reaches `until`.
void backup_log_reader_init(struct backup_log_reader *self, const struct backup_log *log,
                            uint64_t after, uint64_t until);
void backup_log_reader_deinit(struct backup_log_reader *self);
// Like backup_segment_read, for the segments in the order of backup_log_next.
NODISCARD enum status backup_log_reader_read(struct backup_log_reader *self,
                                             const struct backup_segment *segment,
                                             backup_entry_fn visit, void *ctx, struct err *err);
