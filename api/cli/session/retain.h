// SPDX-License-Identifier: Apache-2.0
// retain.h - asks shards what they hold, sets and releases pins, and shows the answers.
// Invariants: a walk meets every key of the keyspace, also while shards split.
// Ownership:  responses belong to the arena; a visit only borrows its own.
// Thread:     one.
// See:        docs/how-to/keyspaces.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/session/session.h"

typedef void (*retain_visit_fn)(void *ctx, const Lightcone__V1__ShardRetainResponse *shard);
// Sends the request to each shard of its keyspace. Visits come one at a time, in any order and on
// any thread. visit may be NULL.
NODISCARD enum status retain_walk(const struct session *session,
                                  Lightcone__V1__ShardRetainRequest request, retain_visit_fn visit,
                                  void *ctx, struct err *err);
// Visits each shard of the session's keyspace through its log, so no deposed leader can answer.
// `pin` is the caller's, which stays as it is.
NODISCARD enum status retain_walk_current(const struct session *session, uint64_t pin,
                                          retain_visit_fn visit, void *ctx, struct err *err);
// A visitor that raises the uint64_t at ctx to the timestamp of each answer.
void retain_note_present(void *ctx, const Lightcone__V1__ShardRetainResponse *shard);
NODISCARD enum status retain_release(const struct session *session, uint64_t id, struct err *err);

// Calls KeyspaceFence, and retries while shards are unavailable.
NODISCARD enum status retain_fence(const struct session *session,
                                   const Lightcone__V1__KeyspaceFenceRequest *request,
                                   Lightcone__V1__KeyspaceFenceResponse **out, struct err *err);
// Makes every time up to now an error in the session's keyspace. FAILED_PRECONDITION: a pin or a
// fence is in the way. NOT_SUPPORTED: a node runs an older release.
NODISCARD enum status retain_floor(const struct session *session, struct err *err);

json_t *retain_json(const Lightcone__V1__ShardRetainResponse *shard);
json_t *retain_pin_json(const Lightcone__V1__Pin *pin);
void retain_print(struct cli *cli, const Lightcone__V1__ShardRetainResponse *shard);
