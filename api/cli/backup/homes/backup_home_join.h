// SPDX-License-Identifier: Apache-2.0
// backup_home_join.h - merges the rows of several homes, as replication would have.
// Invariants: the result does not depend on the order of the homes, and has no `gone` rows. Memory
//             does not grow with the rows.
// Ownership:  borrows the sources that are added. Closing `source` ends the join.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_restore_test.py
#pragma once

#include "api/cli/backup/backup_home_state.h"

// Counts rows, and lists the first hundred. All zero at first.
struct backup_key_list {
    uint64_t count;
    json_t *items;  // NULL while it is empty
};
// Adds the escaped key or, with a value, an object of both.
void backup_key_list_add(struct backup_key_list *self, struct slice key, const struct slice *value);
void backup_key_list_reset(struct backup_key_list *self);

struct backup_home_input {
    struct backup_source *rows;
    struct crdt_progress progress;  // without spans if it cannot be merged
    struct backup_row row;
    bool has_row;
};

struct backup_home_join {
    struct backup_source source;  // first
    // Read-only: the values of this pass that a newer concurrent one hides.
    struct backup_key_list concurrent;
    // Private.
    size_t count;
    struct backup_home_input inputs[SHARD_HOME_NUMBERS];
    struct buf scratch;
    struct slice key;
};

void backup_home_join_init(struct backup_home_join *self, const struct backup_manifest *of,
                           struct backup_source *rows);
// Adds another home before any row is read. Returns false if it or the first cannot be merged.
bool backup_home_join_add(struct backup_home_join *self, const struct backup_manifest *of,
                          struct backup_source *rows);
// Returns a timestamp up to which the result has all commits of a home, or 0.
uint64_t backup_home_join_position(const struct backup_home_join *self, uint32_t home);
