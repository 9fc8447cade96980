// SPDX-License-Identifier: Apache-2.0
// retain.h - asks shards what they hold, sets and releases pins, and shows the answers.
// Invariants: a walk meets every key of the keyspace, also while shards split.
// Ownership:  responses belong to the arena; a visit only borrows its own.
// Thread:     one.
// See:        docs/how-to/keyspaces.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/toolkit/session/session.h"

typedef void (*retain_visit_fn)(void *ctx, const Lightcone__V1__ShardRetainResponse *shard);
// Sends the request to each shard of its keyspace. Visits come one at a time, in any order and on
// any thread. visit may be NULL.
NODISCARD enum status retain_walk(const struct session *session,
                                  Lightcone__V1__ShardRetainRequest request, retain_visit_fn visit,
                                  void *ctx, struct err *err);

struct retain_query {
    uint64_t id;
    bool is_current;  // no deposed leader can answer, but it costs log entries
};
// Visits the first shard of the session's keyspace if it has a follower's record with this id, and
// otherwise all shards.
NODISCARD enum status retain_find(const struct session *session, struct retain_query query,
                                  retain_visit_fn visit, void *ctx, struct err *err);

// The journal is complete only if the pin was never lost, so every renewal passes `until_min`. A
// check before it also reveals a reset within one epoch.
struct retain_pin_state {
    uint64_t id;
    uint64_t at_min;
    uint64_t at_max;  // 0 = any
    uint64_t until_min;
    bool skips_unavailable;  // only a shard that answers can fail the check
};
// SNAPSHOT_TOO_OLD: a shard has no such pin.
NODISCARD enum status retain_check_pin(const struct session *session, struct retain_pin_state pin,
                                       struct err *err);
#define RETAIN_PIN_LOST                                                              \
    "the backup's pin has expired, was released, or was lost in an unsafe recovery " \
    "or a reset of the nodes"

struct retain_pin_spec {
    uint64_t id;
    uint64_t at;
    uint64_t ttl_ms;
    const char *owner_prefix;  // the operator's name follows
    bool effects;
    uint64_t until_min;  // as in ShardRetainRequest
};
// Sets or renews a pin on every shard.
NODISCARD enum status retain_set_pin(const struct session *session, struct retain_pin_spec spec,
                                     retain_visit_fn visit, void *ctx, struct err *err);

// A visitor that raises the uint64_t at ctx to the timestamp of each answer.
void retain_note_present(void *ctx, const Lightcone__V1__ShardRetainResponse *shard);
NODISCARD enum status retain_release(const struct session *session, uint64_t id, struct err *err);

// Calls KeyspaceFence, and retries while shards are unavailable.
NODISCARD enum status retain_fence(const struct session *session,
                                   const Lightcone__V1__KeyspaceFenceRequest *request,
                                   Lightcone__V1__KeyspaceFenceResponse **out, struct err *err);
// Makes every time up to now an error in the session's keyspace. FAILED_PRECONDITION: a pin or a
// fence is in the way.
NODISCARD enum status retain_start_history(const struct session *session, struct err *err);

json_t *retain_json(const Lightcone__V1__ShardRetainResponse *shard);
#define RETAIN_PIN_FIELDS "id:hex[ID] at:time[RETAINS FROM] until:time[EXPIRES] owner"
// Returns the owner as people should read it. The stored owner of a feed's or a ledger's pin begins
// like that of a backup, because nodes recognize all followers by that prefix.
const char *retain_owner_text(const Lightcone__V1__Pin *pin);
void retain_print(struct cli *cli, const Lightcone__V1__ShardRetainResponse *shard);
