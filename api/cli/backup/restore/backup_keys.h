// SPDX-License-Identifier: Apache-2.0
// backup_keys.h - the keys that a restore has to look at: a bounded list, or else all keys.
// Invariants: a list that outgrows its bound is dropped, and stands for all keys from then on.
// Ownership:  keys are copied. A source borrows the list, which must not change meanwhile.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/unit/api/cli/backup_replace_test.c
#pragma once

#include "api/cli/backup/backup_live.h"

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
