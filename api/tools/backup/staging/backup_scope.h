// SPDX-License-Identifier: Apache-2.0
// backup_scope.h - the key range that a restore covers, and where a later run finds it.
// Invariants: a message belongs to the range that has its key. No source shows the progress row.
// Ownership:  the caller closes a source, which borrows its arguments.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/prefix_test.py
#pragma once

#include "api/toolkit/session/session.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/shard/shard.h"

// A zeroed struct stands for all keys.
struct backup_scope {
    size_t start_size;
    size_t end_size;  // 0 = unbounded
    uint8_t start[SHARD_USER_KEY_SIZE_MAX];
    uint8_t end[SHARD_USER_KEY_SIZE_MAX];
};

// Reads --prefix, and reports a usage error.
NODISCARD enum cli_exit backup_scope_parse(struct cli *cli, struct backup_scope *out);

static inline bool backup_scope_is_all(const struct backup_scope *self) {
    return self->start_size == 0;
}
static inline struct slice backup_scope_start(const struct backup_scope *self) {
    return slice_make(self->start, self->start_size);
}
static inline struct slice backup_scope_end(const struct backup_scope *self) {
    return slice_make(self->end, self->end_size);
}
bool backup_scope_contains(const struct backup_scope *self, struct slice key);
bool backup_scopes_equal(const struct backup_scope *a, const struct backup_scope *b);
// Returns a view of the manifest that has only the split keys inside the range.
struct backup_manifest backup_scope_cuts(const struct backup_scope *self,
                                         const struct backup_manifest *of);

// --- Sources

// Opens the range of the session's keyspace, as backup_live_open does.
struct store_source *backup_scope_open(const struct backup_scope *self,
                                       const struct session *session,
                                       struct backup_manifest *snapshot);
// Opens all rows of the staging keyspace for this range, even those that should not be there.
struct store_source *backup_scope_open_staged(const struct backup_scope *self,
                                              const struct session *staging);
// Opens the rows in the range. It reads the others too, so that a backup is checked as a whole.
struct store_source *backup_scope_rows(const struct backup_scope *self, struct store_source *rows);
// Looks at the next row of that source, without consuming it.
NODISCARD enum status backup_scope_peek(struct store_source *rows, struct store_row *out,
                                        struct err *err);
// Opens the messages in the range, and the outcomes of the shards that overlap it. An outcome names
// no keys, so with `doubts`, a retry gets an error unless the whole shard was in the range.
struct store_source *backup_scope_records(const struct backup_scope *self,
                                          struct store_source *records, bool doubts);

// --- The progress row of a staging keyspace. It holds what does not fit into the note of a fence.

struct backup_progress {
    struct backup_scope range;  // all keys = there is no such row
    bool filled;
    // Once it is filled, as in backup_plan.
    uint64_t rows;
    uint64_t rows_expired;
    uint64_t bytes;
};

// Reads the row of any keyspace, despite its fence.
NODISCARD enum status backup_progress_read(const struct session *session, uint32_t keyspace,
                                           struct backup_progress *out, struct err *err);
NODISCARD enum status backup_progress_write(const struct session *staging,
                                            const struct backup_progress *progress,
                                            struct err *err);
NODISCARD enum status backup_progress_delete(const struct session *staging, struct err *err);

// Reads one key despite a fence, and appends its value to `out`, which may be NULL. NOT_FOUND.
NODISCARD enum status backup_scope_get(const struct session *session, struct slice key,
                                       struct buf *out, struct err *err);
