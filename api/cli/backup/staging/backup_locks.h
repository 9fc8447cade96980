// SPDX-License-Identifier: Apache-2.0
// backup_locks.h - recognises the locks that a restore must not bring back, and reports them.
// Invariants: a marked lock is always skipped.
// Ownership:  the struct owns its list of keys.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/unit/api/cli/backup_replace_test.c
#pragma once

#include "api/cli/backup/format/backup_rows.h"

struct backup_locks {
    uint64_t timestamp;     // that is being restored
    bool include_unmarked;  // --include-locks
    uint64_t marked;        // read-only: keys skipped
    uint64_t unmarked;      // read-only
    uint64_t leased;        // read-only
    json_t *keys;           // private: the first unmarked ones
};

bool backup_locks_is_marked(const struct backup_row *row);
// Returns whether to leave the key alone, and counts it if so. A row without a key is absent.
bool backup_locks_skip(struct backup_locks *self, const struct backup_row *restored,
                       const struct backup_row *present);
// The same for an in-place restore of records. Leases stay as they are, so it skips the reserved
// keys, and each key that has a lease on either side.
bool backup_locks_skip_record(struct backup_locks *self, const struct backup_row *restored,
                              const struct backup_row *present);
// Forgets what was skipped, and frees the list.
void backup_locks_reset(struct backup_locks *self);
void backup_locks_print(const struct backup_locks *self, FILE *out);
void backup_locks_json(const struct backup_locks *self, json_t *object);
