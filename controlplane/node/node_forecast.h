// SPDX-License-Identifier: Apache-2.0
// node_forecast.h - what would become of a shard's range if this node committed its whole log.
// Invariants: it changes nothing, and also works for a shard whose replica is not open yet.
// Ownership:  values.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md; tests/sim/merge_recovery_test.c
#pragma once

#include "controlplane/node/node_recover.h"

struct node_forecast {
    uint64_t epoch;           // after the splits and merges that the catalog shows
    bool splits;              // the log has an unapplied SPLIT
    bool cedes;               // the shard has ceded, or the log has an unapplied CEDE
    struct shard_id absorbs;  // by its last unapplied ABSORB; 0 = none
    struct node_blocked_absorb blocked;
};

struct node_forecast node_core__forecast(const struct node_core *self, struct shard_id shard);
