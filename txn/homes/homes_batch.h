// SPDX-License-Identifier: Apache-2.0
// homes_batch.h - the latest state of each key in a series of changes.
// Invariants: a key's news cover all of its changes; iteration follows the order of first arrival.
// Ownership:  copies keys and states.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/homes/homes_wire.h"

struct homes_change {
    struct homes_row row;
    struct crdt_vector vector;  // at a receiver: the sender's, as of that state
    struct bytes *key;
    struct bytes *state;
    UT_hash_handle hh;
};

// All zero is empty.
struct homes_batch {
    struct homes_change *changes;
    uint32_t count;
    size_t size;  // of the keys and states
};

struct homes_change *homes_batch_find(const struct homes_batch *self, struct slice key);
// Adds a change that follows those already added for its key.
struct homes_change *homes_batch_add(struct homes_batch *self, const struct homes_row *row);
void homes_batch_remove(struct homes_batch *self, struct homes_change *change);
void homes_batch_clear(struct homes_batch *self);
