// SPDX-License-Identifier: Apache-2.0
// gateway_bulk.h - the pace of bulk jobs: while other clients use this node, a job pauses between
// its commits, so that the shard loop is idle when most of their requests arrive.
// Invariants: a pause is advice, lasts at most a second, and affects no result.
// Ownership:  the replica table holds the state.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md; tests/sim/share_test.c
#pragma once

#include "txn/gateway/gateway.h"

// Returns the pause after a background commit has succeeded. `key` is one of its full keys.
uint64_t gateway_pause_after_commit_ns(struct gateway *self, struct slice key, struct slice commit);
// Returns whether a job in this keyspace would delay other requests.
bool gateway_has_other_clients(const struct gateway *self, uint32_t keyspace);
// Returns the pause after an index build or drop has processed so many rows.
uint64_t gateway_pause_after_rows_ns(struct gateway *self, uint32_t row_count);
