// SPDX-License-Identifier: Apache-2.0
// shard_range.h - a shard's key range, and the log entries that change it.
// Thread:     pure.
// See:        docs/internals/protocols/splits.md; tests/unit/txn/apply/apply_range_test.c;
//             docs/internals/protocols/shard-merges.md
#pragma once

#include "dataplane/shard/shard.h"

// --- Splits ---
// The entry that splits a shard, and the range that a replica holds.
// Invariants: a shard keeps its first key forever; each split raises its epoch by one, and gives
//             the right half the same epoch.
// Ownership:  values; keys are views.

// The keys [start, end) of a shard in one epoch. Epoch 0: the replica holds no keys.
struct shard_range {
    uint64_t epoch;
    struct slice start;
    struct slice end;  // empty = unbounded
};

// Ids and epochs of shards that split stay below these: together they name a space of outcomes.
#define SHARD_SPLIT_ID_MAX    (UINT64_C(1) << 40)
#define SHARD_SPLIT_EPOCH_MAX (UINT64_C(1) << 23)

// The right half of a split.
struct shard_split {
    struct shard_id right;
    struct slice key;             // its first key
    struct node_id first_leader;  // campaigns at once
    uint32_t member_count;
    struct shard_target members[SHARD_REPLICAS_MAX];
};

// Returns whether the payload of a command entry is a split.
bool shard_is_split(struct slice payload);
void shard_split_encode(struct codec_writer *w, const struct shard_split *self);
// STATUS_CORRUPT, also for members that no shard can have.
NODISCARD enum status shard_split_decode(struct slice payload, struct shard_split *out);
// Makes the first descriptor of the right half, which the caller then owns.
void shard_split_describe(const struct shard_split *self, uint64_t epoch, struct slice end,
                          struct shard_descriptor *out);
// Takes the members of the right half from a descriptor. Returns false while two configurations
// overlap.
bool shard_split_take_members(struct shard_split *self, const struct shard_descriptor *from);

bool shard_range_overlaps(const struct shard_range *a, const struct shard_range *b);
// Returns whether a split at the key leaves keys on both sides.
bool shard_range_splits_at(const struct shard_range *self, struct slice key);
static inline struct shard_range shard_range_of(const struct shard_descriptor *descriptor) {
    return (struct shard_range){descriptor->epoch, bytes_slice(descriptor->start),
                                bytes_slice(descriptor->end)};
}

// --- Merges ---
// The two log entries that merge a shard into its left neighbor.
// Invariants: a CEDE is never undone, and keeps the epoch. After an ABSORB, the epoch is one above
//             those of both shards.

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
