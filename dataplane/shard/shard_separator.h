// SPDX-License-Identifier: Apache-2.0
// shard_separator.h - short shard boundaries. A boundary reaches every node in every region, and
// outlives the rows around it, so it should reveal as little of their keys as possible.
// Ownership:  the result is a view of an argument.
// Thread:     pure.
// See:        docs/internals/protocols/splits.md
#pragma once

#include "dataplane/base/assert.h"
#include "dataplane/base/bytes.h"

// Returns the shortest prefix of `high` that is above `low`, which must be below `high`.
static inline struct slice shard_separator(struct slice low, struct slice high) {
    ASSERT(slice_compare(low, high) < 0);
    size_t same = 0;
    while (same < low.size && low.data[same] == high.data[same]) {
        same++;
    }
    return slice_make(high.data, same + 1);
}
