// SPDX-License-Identifier: Apache-2.0
// shard_walk.h - visits the shards that a node lists, in key order.
// Invariants: it asks no shard, so it also works for shards without a leader.
// Ownership:  a visit borrows its shard. The walk releases what visits add to the arena.
// Thread:     one.
// See:        api/cli/README.md; tests/cluster/admin/keyspace_test.py
#pragma once

#include "api/toolkit/session/session.h"

typedef void (*shard_walk_fn)(void *ctx, const Lightcone__V1__Shard *shard);
// A keyspace of NULL stands for all.
NODISCARD enum status shard_walk(const struct session *session, const char *keyspace,
                                 shard_walk_fn visit, void *ctx, struct err *err);

struct shard_walk_totals {
    uint64_t shards;
    uint64_t size_mib;  // of one replica of each
    double commits;     // per second
    double crossing;    // of those
};
void shard_walk_totals_add(struct shard_walk_totals *self, const Lightcone__V1__Shard *shard);
NODISCARD enum status shard_walk_sum(const struct session *session, const char *keyspace,
                                     struct shard_walk_totals *out, struct err *err);
// Adds "shards", "size_mib", "commits_per_second" and "cross_shard_per_second" to an object.
void shard_walk_totals_json(json_t *object, const struct shard_walk_totals *totals);
