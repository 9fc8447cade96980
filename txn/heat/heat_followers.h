// SPDX-License-Identifier: Apache-2.0
// heat_followers.h - the sampled reads that any replica could have served.
// Invariants: together with those of heat_of_second, they are all the requests of a second.
// Thread:     the shard loop.
// See:        txn/heat/README.md; tests/unit/txn/heat/heat_load_test.c
#pragma once

#include "txn/heat/heat.h"

// Calls `count` for each such sample of a second, with the number of requests that it represents.
void heat_follower_reads(const struct heat *self, uint64_t number,
                         void (*count)(void *ctx, struct shard_id shard, double requests),
                         void *ctx);
