// SPDX-License-Identifier: Apache-2.0
// backup_restore_internal.h - finds and writes the differences for an in-place restore.
// See:        docs/internals/protocols/restore.md
#pragma once

#include "api/cli/backup/live/backup_live.h"
#include "api/cli/backup/staging/backup_staging.h"

// --- The keys that a restore has to look at: a bounded list, or else all keys.
// Invariants: a list that outgrows its bound is dropped, and stands for all keys from then on.
// Ownership:  keys are copied. A source borrows the list, which must not change meanwhile.
// See:        tests/unit/api/cli/backup_replace_test.c

// A zeroed struct stands for all keys.
struct backup_keys {
    size_t size_left;                // bytes; 0 = all keys
    struct backup_keys_item *items;  // private
};

void backup_keys_add(struct backup_keys *self, struct slice key);
// Frees the list.
void backup_keys_set_all(struct backup_keys *self);
bool backup_keys_are_all(const struct backup_keys *self);

// Opens the rows with these keys, as backup_live_open does. The client must belong to a restore's
// run: other point reads return no types.
struct backup_source *backup_keys_open(struct backup_keys *self, const struct session *session,
                                       struct backup_manifest *snapshot);

// --- Compares two keyspaces, and makes one equal to the other.
// Invariants: memory does not grow with the rows. When a function returns OK, all of its commits
//             have been answered.
// See:        tests/cluster/backup/replace_test.py

struct backup_diff {
    struct cli *cli;
    const struct session *from;
    struct backup_manifest *snapshot;  // of `from`; NULL = its newest rows
    const struct session *to;
    struct backup_keys *keys;    // to compare
    struct backup_locks *locks;  // NULL = locks are rows like any other
    bool drops_locks;            // marked locks of `from` always differ, and are written as absent
    uint64_t rate;               // of writes; 0 = no limit
    uint64_t changed;            // read-only: rows written or deleted
};

// Adds the keys that differ to `out`, until that overflows.
NODISCARD enum status backup_diff_list(struct backup_diff *self, struct backup_keys *out,
                                       struct err *err);
// Writes the rows that differ, and reads them back. CORRUPT: they still differ.
NODISCARD enum status backup_diff_write(struct backup_diff *self, struct err *err);
