// SPDX-License-Identifier: Apache-2.0
// backup_pairs.h - reads a keyspace beside the parent of its backup, key by key.
// Invariants: the rows are those of a scan with all values, although the values that the parent
//             already has may come from there. The pairs end only after the whole parent was read.
// Ownership:  borrows both sources. A pair is a view until the next call.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Incremental backups";
//             tests/cluster/backup/incremental_test.py
#pragma once

#include "api/tools/backup/live/backup_live.h"

// A row with an empty key is absent. After the last pair, both are.
struct backup_pair {
    struct store_row old;  // in the parent
    struct store_row now;
    bool is_borrowed;  // the value of `now` was not transferred, but taken from `old`
};

struct backup_pairs_spec {
    const struct session *session;
    const struct backup_manifest *backup;  // the pairs begin after its last key
    const struct backup_manifest *parent;  // NULL for a full backup, like `old`
    struct store_source *old;              // all rows of the parent
    struct store_source *live;             // from backup_live_open, after that key
};

struct backup_pairs *backup_pairs_create(const struct backup_pairs_spec *spec);
void backup_pairs_destroy(struct backup_pairs *self);
NODISCARD enum status backup_pairs_next(struct backup_pairs *self, struct backup_pair *out,
                                        struct err *err);
