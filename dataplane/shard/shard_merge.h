// SPDX-License-Identifier: Apache-2.0
// shard_merge.h - the two log entries that merge a shard into its left neighbor.
// Invariants: a CEDE is never undone, and keeps the epoch. After an ABSORB, the epoch is one
//             above those of both shards.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "dataplane/shard/shard_split.h"

enum { SHARD_MERGE_ENTRY_SIZE_MAX = 32 };

// In the right shard's log. `left_gc` is a GC threshold that the left neighbor has reached.
struct slice shard_cede_encode(struct hlc_ts left_gc, uint8_t out[SHARD_MERGE_ENTRY_SIZE_MAX]);
// Returns false for the payload of any other command.
bool shard_cede_decode(struct slice payload, struct hlc_ts *out_left_gc);

// In the left shard's log.
struct shard_absorb {
    struct shard_id right;
    uint64_t index;  // of a committed entry of the right shard, at or after its CEDE
    uint64_t term;   // of that entry
};
struct slice shard_absorb_encode(const struct shard_absorb *self,
                                 uint8_t out[SHARD_MERGE_ENTRY_SIZE_MAX]);
// Returns false for the payload of any other command.
bool shard_absorb_decode(struct slice payload, struct shard_absorb *out);

// Returns whether the payload is a CEDE or an ABSORB.
bool shard_is_merge(struct slice payload);
// Returns whether this range proves that the shard of the other one was merged away. A shard holds
// its first key for as long as it exists.
bool shard_range_has_absorbed(const struct shard_range *self, const struct shard_range *other);
