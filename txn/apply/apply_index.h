// SPDX-License-Identifier: Apache-2.0
// apply_index.h - the change index: the writes and expiry times of watched shards, by time.
// Invariants: the store has an entry for everything that a shard's coverage promises. It may have
//             others too, so a reader checks each against the versions. The index is local to the
//             store: no log entry, snapshot or digest depends on it.
// Ownership:  keys are borrowed.
// Thread:     the shard loop, between entries; the encoding is pure.
// See:        docs/internals/protocols/watch.md; tests/unit/txn/watch/watch_catch_up_test.c
#pragma once

#include "txn/apply/apply.h"
#include "txn/command/command_watch.h"

// --- Entries ---

enum {
    APPLY_INDEX_BUCKET_SHIFT = 32,  // a bucket spans about a second
    APPLY_INDEX_PREFIX_SIZE = 1 + 2 * sizeof(uint32_t),
    APPLY_INDEX_KEY_SIZE_MAX = APPLY_INDEX_PREFIX_SIZE + MVCC_KEY_SIZE_MAX + 1,
};

struct apply_index_entry {
    uint32_t keyspace;
    struct command_place place;
    bool expires;  // otherwise it is a write
};

static inline uint32_t apply_index_bucket(struct hlc_ts ts) {
    return (uint32_t)(ts.v >> APPLY_INDEX_BUCKET_SHIFT);
}
// These return keys of ENGINE_LOCAL. Entries sort by keyspace, bucket and key.
struct slice apply_index_key(const struct apply_index_entry *entry,
                             uint8_t out[APPLY_INDEX_KEY_SIZE_MAX]);
struct slice apply_index_bound(uint32_t keyspace, uint32_t bucket, struct slice key,
                               uint8_t out[APPLY_INDEX_KEY_SIZE_MAX]);
// The entry views `key_out`. STATUS_CORRUPT.
NODISCARD enum status apply_index_decode(struct slice encoded, uint8_t key_out[SHARD_KEY_SIZE_MAX],
                                         struct apply_index_entry *out);

// Adds or removes the entries whose keys are listed, each as a slice. Returns the store's error.
NODISCARD enum status apply_index_write(struct apply *self, struct slice keys, bool removes);
// Removes the entries and the coverage of the keyspaces in [first, end).
void apply_index_drop(struct apply *self, uint32_t first, uint32_t end);
bool apply_disk_is_full(const struct apply *self);

// --- Coverage ---

// All zero for a shard without an index. Apply adds each new write, and each new expiry time up to
// the ceiling. A split passes the coverage to both halves, a merge keeps what both had, and a
// snapshot ends it.
struct apply_coverage {
    struct hlc_ts watched;  // about when the shard was last watched
    struct hlc_ts writes_after;
    struct hlc_ts expiries_after;
    struct hlc_ts expiries_until;  // inclusive, and at most the ceiling
    struct hlc_ts ceiling;
    uint64_t keyspace;
};

struct apply_coverage apply_coverage(struct apply *self, struct shard_id id);
// Returns false, and changes nothing, if the shard has no state or the store refuses the write.
bool apply_set_coverage(struct apply *self, struct shard_id id, struct apply_coverage coverage);
// Returns the shards that have an index, in no order. Id 0 precedes and follows them.
struct shard_id apply_next_indexed(const struct apply *self, struct shard_id previous);

// --- For this package; the changes go into its batch ---

struct apply_shard;

void apply__index_load(struct apply *self, struct apply_shard *shard);
void apply__index_add(struct apply *self, const struct apply_shard *shard,
                      struct command_place written, struct hlc_ts expires);
void apply__index_cover(struct apply *self, struct apply_shard *shard,
                        struct apply_coverage coverage);
void apply__index_absorb(struct apply *self, struct apply_shard *left,
                         const struct apply_shard *right);
