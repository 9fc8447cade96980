// SPDX-License-Identifier: Apache-2.0
// backup_diff.h - compares two keyspaces, and makes one equal to the other.
// Invariants: memory does not grow with the rows. When a function returns OK, all of its commits
//             have been answered.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/backup/backup_keys.h"
#include "api/cli/backup/backup_locks.h"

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
