// SPDX-License-Identifier: Apache-2.0
// lock_escrow.h - whether a merge has the same result however the other merges of its key end.
// Invariants: a verdict other than DEPENDS holds for every subset of the others, in every order.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/merges.md;
//             tests/unit/txn/lock/lock_escrow_test.c
#pragma once

#include "txn/command/command_merge.h"

// What a merge means to the others that share its key.
struct lock_escrow_share {
    enum command_merge_type type;
    int64_t amount;  // added to a counter, or at most to the size of a set
    int64_t min;     // INT64_MIN = no bound
    int64_t max;     // INT64_MAX = no bound
};
struct lock_escrow_share lock_escrow_share_of(const struct command_merge *merge);

// The other merges of one key, each of which may or may not take effect. Callers only read it.
struct lock_escrow {
    uint32_t types;          // a bit for each
    __int128_t down;         // the sum of the negative amounts
    __int128_t up;           // and of the positive ones
    __int128_t lower_bound;  // their bounds hold while the lowest possible number is at least this
    __int128_t upper_bound;  // and the highest at most this
};

enum lock_escrow_verdict {
    LOCK_ESCROW_SUCCEEDS,  // and makes none of the others fail
    LOCK_ESCROW_FAILS,
    LOCK_ESCROW_DEPENDS
};

void lock_escrow_init(struct lock_escrow *self);
// `may_follow`: it may commit after the merge in question, which must then respect its bounds.
void lock_escrow_add(struct lock_escrow *self, const struct lock_escrow_share *share,
                     bool may_follow);
// Decides a merge that shares its lock. `value` is the committed one, of the merge's type; it is
// empty unless it `exists`.
enum lock_escrow_verdict lock_escrow_decide(const struct lock_escrow *self,
                                            const struct command_merge *merge, struct slice value,
                                            bool exists);
