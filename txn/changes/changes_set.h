// SPDX-License-Identifier: Apache-2.0
// changes_set.h - an ordered set of change positions.
// Invariants: positions ascend within and across chunks, and no chunk is empty.
// Ownership:  copies its keys. Any update invalidates iterators.
// Thread:     confined to one at a time.
// See:        txn/changes/README.md; tests/unit/txn/changes/changes_set_test.c
#pragma once

#include "txn/command/command_watch.h"

// Initialize with zeros, except for `total`.
struct changes_set {
    size_t *total;  // the combined size of all sets that share a memory budget; may be NULL
    size_t size;
    uint32_t count;
    // Private.
    struct changes_chunk **chunks;
    uint32_t chunk_count;
    uint32_t chunk_capacity;
};

// A zeroed iterator is at its end.
struct changes_iterator {
    const struct changes_set *set;
    uint32_t chunk;
    uint32_t index;
};

// Replaces *field, which may be NULL, with a copy of the position and its key, for mem_free.
void changes_place_assign(struct command_place **field, struct command_place place);

void changes_set_clear(struct changes_set *self);
// Ignores a duplicate.
void changes_set_add(struct changes_set *self, struct command_place place);
// Moves the positions with keys at or after `key` to an empty set, or drops them if it is NULL.
void changes_set_split(struct changes_set *self, struct slice key, struct changes_set *right);

// These need a nonempty set.
struct command_place changes_set_first(const struct changes_set *self);
struct command_place changes_set_last(const struct changes_set *self);
void changes_set_drop_first(struct changes_set *self);
void changes_set_drop_last(struct changes_set *self);

struct changes_iterator changes_set_after(const struct changes_set *self,
                                          struct command_place place);
// Returns NULL at the end.
const struct command_place *changes_iterator_get(const struct changes_iterator *self);
void changes_iterator_next(struct changes_iterator *self);
