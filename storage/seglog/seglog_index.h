// SPDX-License-Identifier: Apache-2.0
// seglog_index.h - an ordered map from each live key to the location of its value.
// Invariants: runs are sorted and never empty; the slots of a run are sorted by index.
// Ownership:  the caller owns the struct, which starts zeroed except for `dropped` and `ctx`.
// Thread:     the caller synchronizes.
// See:        storage/seglog/README.md
#pragma once

#include "dataplane/base/bytes.h"

enum { SEGLOG_KEY_SIZE_MAX = 17, SEGLOG_KIND_END = 512 };

// Sorts like the bytes that it was parsed from.
struct seglog_key {
    uint64_t shard;
    uint32_t kind;  // twice the ninth byte, plus one if an index follows
    uint64_t index;
};

struct seglog_slot {
    uint64_t index;
    uint32_t segment;  // its sequence number
    uint32_t offset;   // in the segment, not counting the stamps
    uint32_t size;
};

struct seglog_index {
    struct seglog_run *runs;
    uint32_t count;
    uint32_t capacity;
    uint64_t size;  // bytes allocated for slots
    // Called for each slot that is overwritten or removed.
    void (*dropped)(void *ctx, const struct seglog_slot *slot);
    void *ctx;
};

struct seglog_key seglog_key_parse(struct slice bytes);
struct slice seglog_key_format(struct seglog_key key, uint8_t out[SEGLOG_KEY_SIZE_MAX]);
// Returns the smallest bound above the key. It need not be a valid key itself.
struct seglog_key seglog_key_next(struct seglog_key key);
static inline bool seglog_key_is_entry(struct seglog_key key) {
    return key.kind % 2 == 1;
}

void seglog_index_put(struct seglog_index *self, struct seglog_key key, struct seglog_slot slot);
// Removes [start, end).
void seglog_index_remove(struct seglog_index *self, struct seglog_key start, struct seglog_key end);
// Advances `key` to the first key at or after it whose segment is below `segment_end`. Returns
// NULL if there is none. The slot is valid until the next change.
const struct seglog_slot *seglog_index_seek(const struct seglog_index *self, struct seglog_key *key,
                                            uint32_t segment_end);
// Frees everything, without calling `dropped`.
void seglog_index_clear(struct seglog_index *self);
