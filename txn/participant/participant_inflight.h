// SPDX-License-Identifier: Apache-2.0
// participant_inflight.h - the writes that this node has proposed and not yet seen applied, by key.
// Invariants: a lookup finds every such write of its key. It may also find others: keys are known
//             by their hashes, and the range deletes of one proposal by a span that covers them.
// Ownership:  by value in the participant, zeroed; a proposal is the caller's until it is removed.
// Thread:     the shard loop.
// See:        txn/participant/README.md "Merges";
//             tests/unit/txn/participant/participant_merge_test.c
#pragma once

#include "txn/command/command_txn.h"
#include "txn/lock/lock_escrow.h"

enum { PARTICIPANT_INFLIGHT_BUCKETS = 4096 };

enum participant_write_kind {
    PARTICIPANT_MERGE_OF_PREPARE,
    PARTICIPANT_MERGE_OF_COMMIT,
    PARTICIPANT_OVERWRITE  // any write that shares no lock
};

struct participant_write {
    const struct participant_proposed *proposed;
    struct lock_escrow_share share;  // of a merge
    // private
    uint64_t hash;
    struct participant_write *next;
    struct participant_write **link;
};

struct participant_proposed {
    struct txn_id txn;
    struct hlc_ts begin;  // of a prepare
    uint32_t set_count;   // see lock_set_count
    // private
    struct bytes *range_start;  // NULL = no range delete
    struct bytes *range_end;
    uint32_t count;
    struct participant_write writes[];
};

struct participant_inflight {
    struct participant_write *buckets[PARTICIPANT_INFLIGHT_BUCKETS];
    struct participant_write *ranges;
};

// Adds a verified commit. It is the part of `prepare`, unless that is NULL.
struct participant_proposed *participant_inflight_add(struct participant_inflight *self,
                                                      struct slice commit,
                                                      const struct command_prepare_view *prepare);
// Removes and frees it. Accepts NULL.
void participant_inflight_remove(struct participant_proposed *proposed);

// Iterate over the writes of one kind to a key, in no order. NULL follows the last.
const struct participant_write *participant_inflight_first(const struct participant_inflight *self,
                                                           enum participant_write_kind kind,
                                                           struct slice key);
const struct participant_write *participant_inflight_next(const struct participant_write *write);
// Returns whether an overwrite or a range delete may replace the key's value.
bool participant_inflight_overwrites(const struct participant_inflight *self, struct slice key);
// Returns whether a write of any kind may change the key's value.
bool participant_inflight_writes(const struct participant_inflight *self, struct slice key);
