// SPDX-License-Identifier: Apache-2.0
// id_bounds.h - proves that a store has no record for a new transaction id, without a lookup.
// Invariants: a bound is a fact about the store, so clocks and the layout of ids affect only speed.
//             The owner reports every write to the store after it has succeeded.
// Ownership:  borrows the store.
// Thread:     any. Its mutex is never held during a call to the store.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/storage/engine/id_bounds_test.c
#pragma once

#include "storage/engine/write_table.h"

// An ENGINE_LOCAL key of this size has a kind, a space and an id. Ids usually start with the time,
// so the keys that share a prefix of WINDOW_SIZE bytes are those of about one minute.
enum { ID_BOUNDS_KEY_SIZE = 1 + 8 + 16, ID_BOUNDS_WINDOW_SIZE = 1 + 8 + 4 };

struct id_bounds;

struct id_bounds *id_bounds_create(struct engine *store);
void id_bounds_destroy(struct id_bounds *self);

// Returns true only if the store does not have this ENGINE_LOCAL key. Seeks once in a busy window.
bool id_bounds_exclude(struct id_bounds *self, struct slice key);
// Reports that the table has been written to the store.
void id_bounds_raise(struct id_bounds *self, const struct write_table *table);
// Reports any other write.
void id_bounds_clear(struct id_bounds *self);
