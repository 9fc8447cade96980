// SPDX-License-Identifier: Apache-2.0
// apply_home.h - puts, deletes and merges in a home, and what they share with ordinary merges.
// Invariants: every version goes through `merged`, so later writes of the turn see it.
// Ownership:  views.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/shard/shard_home.h"
#include "txn/apply/apply_internal.h"

static inline bool apply__is_home_write(const struct command_mutation *mutation) {
    return shard_key_is_in_home(mutation->key) && !command_is_of_effect(mutation->kind);
}

// Returns the status of the commit. A rejection or a returned value goes into its verdict.
enum status apply__home_check(struct apply *self, const struct apply_shard *shard,
                              const struct command_mutation *mutation,
                              struct apply__verdict *commit);
void apply__home_write(struct apply *self, const struct command_mutation *mutation,
                       struct hlc_ts ts, struct hlc_ts prepared);
// Returns whether a stored version has counter shares. Any thread may call it.
bool apply__has_shares(struct slice encoded_key, const struct mvcc_version *version);
// Drops the data that the join would remove, or that an overwrite would if `join` is empty. The
// version may then point into all three arguments. Any thread may call it.
void apply__home_trim(struct slice key, struct slice join, struct mvcc_version *version,
                      struct buf *scratch);

// apply_merge.c
// Finds the newest version at or below ts, gathered or as in apply__read. Returns false if there is
// none, or it is a delete or has expired at `now`.
bool apply__value_at(struct apply *self, const struct command_mutation *write, struct hlc_ts ts,
                     struct hlc_ts now, struct mvcc_version *out);
// Gathers all of the key's versions above ts.
void apply__load_above(struct apply *self, struct slice key, struct hlc_ts ts);
