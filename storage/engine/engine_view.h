// SPDX-License-Identifier: Apache-2.0
// engine_view.h - a store as one reader may use it: how far its cursors reach, and how much they
// may walk. A view is an engine that has cursors and nothing else.
// Invariants: a cursor that has used up the allowance, or is told to stop, is invalid and says
//             STATUS_NOT_CACHED; it never looks like the end of the data.
// Ownership:  the caller's memory, which must not move while it has cursors; borrows the store.
// Thread:     confined to one at a time, as its cursors are; `stop` is written by any.
// See:        storage/engine/README.md
#pragma once

#include "storage/engine/engine.h"

#include <stdatomic.h>

struct engine_view {
    struct engine base;
    struct engine *store;
    struct engine *points;  // makes the point cursors; at first the store
    enum engine_reach reach;
    // The allowance of all its cursors together, which the caller may fill up. A move takes a step,
    // and the bytes of the record that it comes to. The move that takes the last ones succeeds.
    uint64_t steps;
    uint64_t bytes;
    bool counts_skips;        // its new cursors also take a step for each tombstone
    bool spent;               // a move was refused; the caller clears it
    const atomic_bool *stop;  // may be NULL
};

// Begins with an allowance that never ends. A view of the cache counts skips.
void engine_view_init(struct engine_view *self, struct engine *store, enum engine_reach reach);
