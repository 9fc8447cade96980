// SPDX-License-Identifier: Apache-2.0
// participant_claims.h - keys that interactive transactions have asked to be left alone, at the
// leader: who has which key, until when. A hint that spares others a conflict, and decides nothing.
// Invariants: a key has at most one holder; an entry whose time is over counts as absent; bounded:
//             when full, keys are simply not held.
// Ownership:  copies keys; entries handed out live until the next change.
// Thread:     confined to its owner.
// See:        txn/participant/README.md "Claims";
//             tests/unit/txn/participant/participant_claims_test.c
#pragma once

#include "dataplane/base/fair_pool.h"
#include "txn/command/command_claim.h"

enum { PARTICIPANT_CLAIMS_MAX = 1 << 14, PARTICIPANT_CLAIM_BUCKETS = 1024 };

struct participant_claim {
    struct participant_claim *next;
    struct txn_id txn;
    struct hlc_ts begin;
    uint64_t since_ns;  // taken; not when it was renewed
    uint64_t until_ns;
    uint32_t key_size;
    uint8_t key[];
};

struct participant_claims {
    struct participant_claim *buckets[PARTICIPANT_CLAIM_BUCKETS];
    uint32_t count;
    struct fair_pool pool;  // bytes, by keyspace
    uint32_t sweep;         // bucket to be looked through next
};

void participant_claims_init(struct participant_claims *self);
void participant_claims_deinit(struct participant_claims *self);
// The key's holder at that time, or NULL.
const struct participant_claim *participant_claims_find(struct participant_claims *self,
                                                        struct slice key, uint64_t now_ns);
// Takes the key, or has it for longer; NULL. Another's: that holder, and nothing changes.
const struct participant_claim *participant_claims_take(struct participant_claims *self,
                                                        const struct command_claim *request,
                                                        uint64_t now_ns);
// No effect on another's.
void participant_claims_release(struct participant_claims *self, struct slice key,
                                struct txn_id txn);
// Those that have not run out, in no order; stops when visit returns false.
void participant_claims_each(const struct participant_claims *self, uint64_t now_ns,
                             bool (*visit)(void *ctx, const struct participant_claim *claim),
                             void *ctx);
