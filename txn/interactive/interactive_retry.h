// SPDX-License-Identifier: Apache-2.0
// interactive_retry.h - what one attempt of a transaction passes to the next, as a token that the
// client carries: its age, its conflicts, and the keys to lock before the first read.
// Invariants: the keys are distinct and valid, and within the bounds below. A token is untrusted:
//             it grants nothing that a client could not ask for itself.
// Ownership:  the struct owns copies of its keys.
// Thread:     confined to its owner; pure.
// See:        docs/internals/protocols/commit-queue.md "Automatic locks";
//             tests/unit/txn/interactive/interactive_retry_test.c
#pragma once

#include "txn/interactive/interactive.h"

enum {
    INTERACTIVE_RETRY_KEYS_MAX = 100,
    INTERACTIVE_RETRY_KEYS_SIZE_MAX = 64 << 10,
    INTERACTIVE_RETRY_SIZE_MAX = INTERACTIVE_RETRY_KEYS_SIZE_MAX + 1024,  // of a token
    INTERACTIVE_RETRY_QUIET_US = 10000000,  // without a write before `begin`, for a quiet key
};

// A zeroed struct is that of a first attempt.
struct interactive_retry {
    struct hlc_ts begin;
    // Read-only.
    uint32_t conflicts;
    uint32_t stale_count;  // of the attempts whose snapshot has turned out to be stale
    uint32_t key_count;
    size_t keys_size;
    struct bytes **keys;  // full keys, the latest conflict first
};

struct interactive_conflict {
    uint32_t keyspace;
    struct slice user_key;  // empty = unknown
    uint64_t elapsed_ns;    // from the first read to the commit request; 0 = there was none
    bool is_stale;          // a read has found that the snapshot may lack an acknowledged commit
};

void interactive_retry_deinit(struct interactive_retry *self);
// Counts the conflict that ended an attempt, and chooses the keys for the next.
void interactive_retry_note(struct interactive_retry *self, const struct interactive *attempt,
                            const struct interactive_conflict *conflict);
void interactive_retry_encode(struct codec_writer *w, const struct interactive_retry *self);
// Puts the keys in `keyspace`. STATUS_CORRUPT, with nothing to free.
NODISCARD enum status interactive_retry_decode(struct slice token, uint32_t keyspace,
                                               struct interactive_retry *out);
