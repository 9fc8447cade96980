// SPDX-License-Identifier: Apache-2.0
// command_split.h - the request that a shard splits, and its answer.
// Invariants: an id is asked for with one key only; a request without a key is pinned to an epoch.
// Ownership:  the key is a view.
// Thread:     pure.
// See:        docs/internals/protocols/splits.md;
//             tests/unit/txn/participant/participant_split_test.c
#pragma once

#include "dataplane/shard/shard_range.h"

struct command_split {
    // Request: an id that the catalog has allocated. Answer: the shard that begins at the key.
    struct shard_id right;
    struct slice key;  // request: empty = the key that halves the shard's size
    // Answer: from the first prepare held back to the entry applied. 0 = the key was already a
    // boundary.
    uint64_t paused_us;
};
void command_split_encode(struct codec_writer *w, const struct command_split *self);
NODISCARD enum status command_split_decode(struct slice encoded, struct command_split *out);
