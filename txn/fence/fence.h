// SPDX-License-Identifier: Apache-2.0
// fence.h - changes the fence, seal or history start of all shards of a keyspace, in rounds.
// Invariants: a round reaches every key, also while shards split. A job keeps no durable state:
//             after any failure it can be run again.
// Ownership:  the caller owns the job; router and map are borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/restore.md; tests/sim/fence_test.c
#pragma once

#include "txn/command/command_retain.h"
#include "txn/router/router.h"

enum fence_goal {
    FENCE_LOOK,
    FENCE_RAISE,
    FENCE_DECIDE,
    FENCE_LIFT,
    FENCE_START_HISTORY,
    FENCE_BROADCAST,  // sends `order` as it is, and skips the shards that do not answer
    FENCE_ALERT,      // sends `alert` to the first shard
    FENCE_HOLD,       // sends `hold` to all shards
};

struct fence_config {
    struct router *router;
    const struct shard_map *map;
    uint32_t keyspace;
    enum fence_goal goal;
    // RAISE takes its restore and note, and begins a new run for run 0.
    // DECIDE and LIFT also take the decision.
    struct command_fence_order order;
    // START_HISTORY releases the pins of `backup follow` instead of failing.
    bool overrides_followers;
    struct command_retain alert;
    struct command_retain hold;
    uint32_t random;  // tells concurrent new runs apart
    uint64_t deadline_ns;
    // Asks for the next fence_step, which must not be called from within.
    void (*wake)(void *ctx);
    void *ctx;
};

struct fence_result {
    struct err err;
    struct command_fence first;      // of the first shard
    bool raised;                     // on any shard
    bool open;                       // any shard is not fenced
    bool followed;                   // START_HISTORY has overridden a `backup follow` pin
    uint32_t skipped;                // shards
    struct hlc_ts history_start;     // that START_HISTORY has set
    struct hlc_ts latest;            // of the job's log entries
    struct hlc_ts missed;            // the latest check that any shard has missed
    struct command_backups backups;  // that a swap copies; none unless the first shard answered
};

struct fence_job;

struct fence_job *fence_create(const struct fence_config *config);
// Returns the result once the job has ended. Otherwise returns NULL, and `wake` is called once.
const struct fence_result *fence_step(struct fence_job *self);
// No `wake` may be outstanding.
void fence_destroy(struct fence_job *self);
