// SPDX-License-Identifier: Apache-2.0
// apply_receipt.h - what a participant stores of a finished request.
// Invariants: a receipt never changes, except that a purge widens it to every key. A shard knows
//             the receipts that it wrote or inherited, while they overlap its range and have not
//             expired. Their order and location do not matter.
// Ownership:  a receipt views its encoding; a set is a buffer of encoded receipts of one id.
// Thread:     sets are pure; the rest runs on the shard loop.
// See:        docs/internals/protocols/transactions.md "Receipts"; tests/model/receipts.py;
//             tests/unit/txn/apply/apply_receipt_test.c
#pragma once

#include "txn/apply/apply_record.h"
#include "txn/command/command_retain.h"

// --- Sets (apply_receipt.c) ---

enum { APPLY_RECEIPTS_SIZE_MAX = 1 << 28 };

struct apply_receipt {
    // The request's keys lie from `first` up to the last key that starts with `last`. If both are
    // empty, that is every key.
    struct slice first;
    struct slice last;
    enum command_txn_state state;  // of a cross-shard attempt; NONE = the next four are zero
    struct txn_attempt attempt;
    struct hlc_ts begin;
    struct hlc_ts prepared;
    struct hlc_ts ended;             // timestamp of the entry that resolved it
    struct command_outcome outcome;  // unless it is ABORTED
    struct slice encoded;            // set by apply__receipt_next
};

// Returns false at the end of the set, and if it is corrupt; the reader's status tells which.
bool apply__receipt_next(struct codec_reader *set, struct apply_receipt *out);
// Adds the stored receipts that count at that age. Equal contents give equal bytes. STATUS_CORRUPT.
NODISCARD enum status apply__receipts_merge(struct buf *set, struct slice stored,
                                            const struct apply__age *age);
// Adds a new receipt. That of an attempt replaces those of earlier attempts, and covers their keys.
void apply__receipts_add(struct buf *set, struct apply_receipt receipt, struct buf *scratch);
// Returns whether all stored receipts have expired, whatever their keys.
bool apply__receipts_are_expired(struct slice stored, const struct apply__age *age);
// Replaces *best with any better outcome or record in the set. `found` tells whether it is valid.
// Returns whether it is valid now.
bool apply__receipts_outcome(struct slice set, const struct apply__age *age, bool found,
                             struct command_outcome *best);
bool apply__receipts_record(struct slice set, const struct apply__age *age, bool found,
                            struct apply_record *best);

bool apply__receipts_commit_covers(struct slice set, struct slice key);

// --- Storage (apply_receipt_store.c) ---

// A space whose receipts a shard has inherited in a split or merge. Nothing is added to it.
struct apply_inherited {
    uint64_t name;
    struct txn_id largest;
    struct hlc_ts latest;  // at or above all times in its receipts
    // The highest start and the lowest end of the ranges that it has passed through. They may
    // cross. A merge must not revive what lies outside, because only some replicas still store it.
    struct bytes *start;
    struct bytes *end;
    struct hlc_ts widened;  // of the shard that closed it
    bool is_widened;        // by a later purge, which has fixed the range
};

// Where this store keeps a shard's receipts. It differs between replicas.
struct apply_receipt_spaces {
    struct apply_inherited *inherited;
    uint32_t count;
    bool has_own;             // in its open space
    struct txn_id largest;    // of those
    bool is_folding;          // the inherited spaces are being copied there
    struct txn_id folded;     // of the first one, all ids below this
    bool is_purging;          // then the open space is rewritten too, with the same position
    struct hlc_ts rewritten;  // its receipts up to this one store no keys
};

// Adds the id's receipts from all the shard's spaces to a set. Returns whether there are any.
bool apply__receipts_read(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                          struct buf *set);
// Returns the id's receipts that count for an entry at `now`, valid until the next call.
struct slice apply__receipts_of(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct hlc_ts now);
// Adds a receipt to the batch. It covers the keys of `commit`, or all keys if that is empty. A
// commit with an ID key gets a second receipt, which covers that.
void apply__receipt_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                        struct apply_receipt receipt, struct slice commit);
// Returns whether the current entry writes receipts. If so, the shard does from now on.
bool apply__use_receipts(struct apply *self, struct apply_shard *shard);
// Applies COMMAND_RETAIN_WIDEN.
void apply__receipts_widen(struct apply *self, struct apply_shard *shard, struct hlc_ts purged,
                           struct hlc_ts now);
// Joins the state of a right neighbor to that of the shard which absorbs it.
void apply__receipts_absorb(struct command_receipts *state, const struct command_receipts *right,
                            struct hlc_ts now);
// Applies a watermark: all commits up to it are resolved on all their participants.
void apply__raise_watermark(struct apply *self, struct apply_shard *shard, struct hlc_ts watermark);

// Returns the age at which an inherited space is read. It borrows the range of either.
struct apply__age apply__age_within(struct apply__age age, const struct apply_inherited *space);
// These change the list of inherited spaces, in memory and in the batch.
void apply__receipts_close(struct apply *self, struct apply_shard *shard);
void apply__receipts_inherit(struct apply *self, const struct apply_shard *from,
                             struct apply_shard *to);
void apply__receipts_leave(struct apply *self, struct apply_shard *shard);
// Drops the inherited spaces whose receipts have all expired.
void apply__receipts_expire(struct apply *self, struct apply_shard *shard);
// Copies up to `count_max` ids from an inherited space to an open one. Returns false when idle.
bool apply__receipts_fold(struct apply *self, uint32_t count_max);
void apply__receipts_load(struct apply *self, struct apply_shard *shard);
void apply__receipts_unload(struct apply_shard *shard);
// Returns how many shards other than `except` have inherited the space.
uint32_t apply__receipts_users(const struct apply *self, uint64_t name, struct shard_id except);
// Returns how many shards on this node share a space of `user`, including that one.
uint32_t apply__receipts_sharers(const struct apply *self, uint64_t name, struct shard_id user);
// Removes a space's receipts and prepared records in the batch, unless a shard has inherited it.
void apply__receipts_release(struct apply *self, uint64_t name);
