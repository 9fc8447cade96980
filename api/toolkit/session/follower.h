// SPDX-License-Identifier: Apache-2.0
// follower.h - claims and saves the record of a continuous backup, a ledger or a feed.
// Invariants: the cluster keeps the history after a saved position for FOLLOWER_TTL_MS. A process
//             with a lower LIGHTCONE_FENCE than the record's cannot change it.
// Ownership:  everything is borrowed. A visit only borrows its response.
// Thread:     any, one call at a time.
// See:        docs/internals/protocols/followers.md; tests/cluster/streams/follower_test.py
#pragma once

#include "api/toolkit/session/retain.h"

#include <stdatomic.h>

enum { FOLLOWER_TTL_MS = 7 * 24 * 3600 * 1000 };

struct follower_record {
    const struct session *session;  // in its keyspace
    uint64_t id;
    struct slice start;
    struct slice end;
    bool effects;
    uint64_t process;  // as in FollowerSetRequest
    // Read-only. It stays false below cluster version 14, where a pin on each shard stands in.
    atomic_bool is_claimed;
    atomic_bool has_record;  // private: a claim has succeeded
};

// The fields are those of FollowerSetRequest.
struct follower_position {
    uint64_t at;
    const char *owner;
    struct slice state;
    const char *pin_owner;  // below cluster version 14: a text that includes the state
    uint64_t until_min;
    uint64_t previous;
    uint32_t lease_ms;
    bool resumes;
    bool checks;
};

// Creates or takes over the record. `visit` may be NULL. It sees the keyspace's fences and the
// stored record, and the latest of its timestamps is above all acknowledged commits.
NODISCARD enum status follower_claim(struct follower_record *self,
                                     const struct follower_position *position,
                                     retain_visit_fn visit, void *ctx, struct err *err);
// Moves the record forward, and claims it first if necessary. `visit` sees no timestamp.
NODISCARD enum status follower_save(struct follower_record *self,
                                    const struct follower_position *position, retain_visit_fn visit,
                                    void *ctx, struct err *err);
// For a command that would retry forever. Returns true and sets WRONG_CLUSTER if the session can
// never work again, because all nodes were reset, or another cluster has taken their addresses.
bool follower_is_cut_off(const struct session *session, struct err *err);
// Returns LIGHTCONE_FENCE, or 0.
uint64_t follower_fence(void);
