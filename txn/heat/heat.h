// SPDX-License-Identifier: Apache-2.0
// heat.h - a sample of the requests that this node's replicas served in the last ten seconds, and
// the shards at which requests took longest.
// Invariants: memory is fixed; the rates of all samples add up to the rate of all requests; a rate
//             times key_count estimates that of the sample's key.
// Ownership:  payloads are borrowed for the call; a sample lives during its visit.
// Thread:     the shard loop.
// See:        txn/heat/README.md; tests/unit/txn/heat/heat_test.c;
//             docs/internals/protocols/cluster.md; tests/unit/txn/heat/heat_load_test.c
#pragma once

#include "dataplane/shard/shard_map.h"
#include "txn/command/command_kind.h"

enum { HEAT_SECONDS = 10, HEAT_SAMPLES_A_SECOND = 256, HEAT_KEY_SIZE_MAX = 128 };

struct heat;

// The map is borrowed.
struct heat *heat_create(uint64_t now_ns, const struct shard_map *map);
// NULL is allowed.
void heat_destroy(struct heat *self);

// Notes a commit, prepare, read, scan or count. Other kinds are the cluster's own, and ignored.
void heat_note(struct heat *self, uint64_t now_ns, struct shard_id shard, enum command_kind kind,
               struct slice payload);
// Notes how long a request took that had to wait.
void heat_note_time(struct heat *self, uint64_t now_ns, struct shard_id shard, uint64_t took_ns);

struct heat_sample {
    struct shard_id shard;
    bool writes;
    bool key_is_cut;
    uint32_t key_count;  // of the request; `key` is one of them, drawn at random
    uint32_t key_size;
    uint8_t key[HEAT_KEY_SIZE_MAX];  // a full key; of a range its start
};
// per_second is the rate of requests that the sample stands for.
void heat_each(const struct heat *self, uint64_t now_ns,
               void (*visit)(void *ctx, const struct heat_sample *sample, double per_second),
               void *ctx);
// Returns the longest time; 0 when the shard was in no second among the slowest eight.
uint64_t heat_slowest_ns(const struct heat *self, uint64_t now_ns, struct shard_id shard);

// --- Load ---
// The inputs of load balancing: busy time, requests per shard, partners and split keys.
// Invariants: follower reads count for the node, but not for a shard or its split key.
// Ownership:  the caller stops each search before it destroys the heat.

// What a request costs its leader's loop, in gets. Splits and leader placement share this estimate.
enum {
    HEAT_COST_READ = 1,
    HEAT_COST_WRITE = 3,
    HEAT_COST_CROSSING = 12,   // on top, at each participant of a commit that involves another node
    HEAT_RELIEF_PERCENT = 75,  // dividing a load must leave the busiest loop at most this much
};

enum heat_class {
    HEAT_READ,
    HEAT_COMMIT,        // on one shard
    HEAT_HOME_PREPARE,  // one per cross-shard commit
    HEAT_OTHER_PREPARE,
    HEAT_CLASS_COUNT
};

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
                                  void (*count)(void *ctx, struct shard_id shard,
                                                enum heat_class class, double requests),
                                  void *ctx);
// Returns the lowest of the shards with which this one has often committed recently; 0 = none.
struct shard_id heat_partner(const struct heat *self, uint64_t now_ns, struct shard_id shard);

// --- The search for a split key

enum heat_verdict {
    HEAT_UNDECIDED,
    HEAT_SPLITS,      // the previous round's median also divides this round's requests
    HEAT_HOT_KEY,     // most requests use one key
    HEAT_SEQUENTIAL,  // the requests have moved away from the previous median
    HEAT_SPANNING,    // requests with keys on both sides would cost more than a split saves
};

struct heat_search;
struct heat_search *heat_search_start(struct heat *heat, struct shard_id shard);
void heat_search_stop(struct heat *heat, struct heat_search *search);
// Ends a round of sampling, unless it has too few samples yet. The caller unrefs `*out_key`: the
// split key, the hot key, the latest median or NULL.
enum heat_verdict heat_search_round(struct heat_search *self, struct bytes **out_key);
// Returns a short separator from `low` to `high` that the fewest sampled commits span, preferring
// those near `middle`. The result is borrowed from the arguments or the search.
struct bytes *heat_search_least_spanned(struct heat_search *self, struct bytes *low,
                                        struct bytes *middle, struct bytes *high);
