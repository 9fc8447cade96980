// SPDX-License-Identifier: Apache-2.0
// follower.h - what continuous backups, ledgers and feeds share: their record, and its checks.
// Invariants: the cluster keeps the history after a saved position for FOLLOWER_TTL_MS. A process
//             with a lower LIGHTCONE_FENCE than the record's cannot change it.
// Ownership:  everything is borrowed. A visit only borrows its response.
// Thread:     any, one call at a time.
// See:        docs/internals/protocols/followers.md; tests/cluster/streams/follower_test.py
#pragma once

#include "api/client/lightcone_stream.h"
#include "api/toolkit/session/retain.h"

#include <stdatomic.h>

// --- The record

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
// Returns LIGHTCONE_FENCE, or 0.
uint64_t follower_fence(void);

// --- Breaks in the history

// A session is cut off if it can never work again, because all nodes were reset, or another cluster
// has taken their addresses. If a call's reason says so, this sets its error to WRONG_CLUSTER.
bool follower_note_cut_off(const char *reason, struct err *err);
// For a command that would retry forever. Makes a call, and sets *err only if it is cut off.
bool follower_is_cut_off(const struct session *session, struct err *err);
// Returns whether the error is that a node has refused a session from before a reset.
bool follower_was_reset(const struct err *err);

#define FOLLOWER_RECOVERED "an unsafe recovery may have lost commits"
// Returns the time of the keyspace's last unsafe recovery, or 0.
uint64_t follower_recovered_at(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace);

// --- Timestamps

// Raises *present to a current timestamp outside any in-place restore. `spare_id` is for a pin.
NODISCARD enum status follower_find_start(const struct session *session, uint64_t spare_id,
                                          const char *owner_prefix, uint64_t *present,
                                          struct err *err);

struct follower_interval {
    uint64_t resolved;
    uint64_t last;  // the timestamp at which to stop; 0 = none yet
    bool is_due;
};
// Returns whether to save the changes up to `resolved`. An idle lazy watch is behind, so at the end
// of an interval this asks it to resolve the present, and returns false until it has.
bool follower_should_save(struct lc_watch *watch, struct follower_interval interval);
