// SPDX-License-Identifier: Apache-2.0
// changes_walk.h - finds the earliest changes of a range among its versions, slice by slice.
// Invariants: when it has ended, `found` has exactly the changes behind `from` up to `to`, in
//             order.
// Ownership:  owns its places; holds no cursor between slices.
// Thread:     the shard loop.
// See:        txn/changes/README.md
#pragma once

#include "storage/engine/engine.h"
#include "txn/changes/changes_list.h"

struct changes_walk {
    struct command_place *from;
    struct command_place to;  // falls when `found` is full
    struct changes_list found;
    bool ended;
    // Private.
    struct bytes *next;  // encoded; NULL = all versions were seen
    struct bytes *end;
    size_t size_max;
    uint32_t unsorted;
};

// Of the request's range, from its `after` up to a timestamp that is closed.
struct changes_walk *changes_walk_create(const struct command_watch *request, struct hlc_ts closed,
                                         size_t size_max);
void changes_walk_destroy(struct changes_walk *self);
// STATUS_CORRUPT, STATUS_IO: the walk is of no use.
NODISCARD enum status changes_walk_step(struct changes_walk *self, struct engine *engine,
                                        uint32_t slice);
