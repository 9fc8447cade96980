// SPDX-License-Identifier: Apache-2.0
// hot_key.h - finds the key that causes most of a client's transaction conflicts. While there is
// one, its leader coordinates the keyspace's transactions, so that they meet in one commit queue.
// Invariants: a key stays hot only while it causes a conflict per 16 transactions. It then limits
//             their rate more than a single gateway does.
// Ownership:  the key is copied. A zeroed struct is empty.
// Thread:     guarded by the client's mutex.
// See:        docs/internals/protocols/commit-queue.md; tests/unit/api/client/client_txn_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/shard/shard.h"

struct lc_hot_key {
    uint32_t score;
    uint32_t keyspace;
    size_t size;
    uint8_t key[SHARD_USER_KEY_SIZE_MAX];
};

void lc__hot_key_conflict(struct lc_hot_key *self, uint32_t keyspace, struct slice key);
// Counts a new transaction, and returns the key to route it by: the hot key, or else `first`.
struct slice lc__hot_key_route(struct lc_hot_key *self, uint32_t keyspace, struct slice first);
