// SPDX-License-Identifier: Apache-2.0
// participant_latch.h - what prepares on their way through the log will lock, if they are not
// refused.
// Invariants: a latch is a hint: the log decides, and may decide otherwise; latches of one shard do
//             not conflict with each other, an id has at most one there.
// Ownership:  by value in the participant; a latch owns a copy of its prepare.
// Thread:     the shard loop.
// See:        txn/participant/README.md "Latches";
//             tests/unit/txn/participant/participant_latch_test.c
#pragma once

#include "txn/lock/lock_table.h"

enum { PARTICIPANT_LATCH_BUCKETS = 256 };

struct participant_latch_shard;

struct participant_latches {
    struct participant_latch_shard *buckets[PARTICIPANT_LATCH_BUCKETS];
    struct fair_pool *pool;  // shared with the locks; may be NULL
};

void participant_latches_deinit(struct participant_latches *self);
// Latches of the shard; NULL = none.
const struct lock_table *participant_latches_of(const struct participant_latches *self,
                                                struct shard_id shard);
// Nothing of the shard conflicts with it, and the id has no latch there.
void participant_latches_add(struct participant_latches *self, struct shard_id shard,
                             const struct lock_holder *holder);
void participant_latches_remove(struct participant_latches *self, struct shard_id shard,
                                struct txn_id txn);

// These count every prepare in flight. One that conflicts has no latch, but may yet succeed.
void participant_latches_begin_prepare(struct participant_latches *self, struct shard_id shard);
void participant_latches_end_prepare(struct participant_latches *self, struct shard_id shard);
bool participant_latches_have_prepare(const struct participant_latches *self,
                                      struct shard_id shard);
