// SPDX-License-Identifier: Apache-2.0
// heat.h - a sample of the requests that this node's replicas served in the last ten seconds, and
// the shards at which requests took longest.
// Invariants: memory is fixed; the rates of all samples add up to the rate of all requests; a rate
//             times key_count estimates that of the sample's key.
// Ownership:  payloads are borrowed for the call; a sample lives during its visit.
// Thread:     the shard loop.
// See:        txn/heat/README.md; tests/unit/txn/heat/heat_test.c
#pragma once

#include "dataplane/shard/shard.h"
#include "txn/command/command_kind.h"

enum { HEAT_SECONDS = 10, HEAT_SAMPLES_A_SECOND = 256, HEAT_KEY_SIZE_MAX = 128 };

struct heat;

struct heat *heat_create(uint64_t now_ns);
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
