// SPDX-License-Identifier: Apache-2.0
// heat_load.h - the inputs of load balancing: busy time, requests per shard, and split keys.
// Invariants: follower reads count for the node, but not for a shard or its split key.
// Ownership:  the caller stops each search before it destroys the heat.
// Thread:     the shard loop.
// See:        docs/internals/protocols/cluster.md; tests/unit/txn/heat/heat_load_test.c
#pragma once

#include "txn/heat/heat.h"

// Notes time that the shard loop spent working.
void heat_note_busy(struct heat *self, uint64_t now_ns, uint64_t busy_ns);
// Charges a fixed busy time per request, for simulations, in which work takes no time.
void heat_set_request_cost(struct heat *self, uint64_t cost_ns);

struct heat_totals {
    uint64_t requests;
    uint64_t busy_ns;
};
// Reads one of the last HEAT_SECONDS seconds of the monotonic clock. Calls `count` for each sample
// that needed the shard's leader, with the number of requests that it represents.
struct heat_totals heat_of_second(const struct heat *self, uint64_t number,
                                  void (*count)(void *ctx, struct shard_id shard, double requests),
                                  void *ctx);

// --- The search for a key that halves a shard's requests

enum heat_verdict {
    HEAT_UNDECIDED,
    HEAT_SPLITS,      // the previous round's median also divides this round's requests
    HEAT_HOT_KEY,     // most requests use one key
    HEAT_SEQUENTIAL,  // the requests have moved away from the previous median
    HEAT_SPANNING,    // too many requests have keys on both sides of any median
};

struct heat_search;
struct heat_search *heat_search_start(struct heat *heat, struct shard_id shard);
void heat_search_stop(struct heat *heat, struct heat_search *search);
// Ends a round of sampling, unless it has too few samples yet. The caller unrefs `*out_key`: the
// split key, the hot key, the latest median or NULL.
enum heat_verdict heat_search_round(struct heat_search *self, struct bytes **out_key);
