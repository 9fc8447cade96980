// SPDX-License-Identifier: Apache-2.0
// node_split.h - shard splits. Any node can start one: it takes an id from the catalog, then
// asks the shard's leader.
// Invariants: done is called once; an id is never asked for with two keys.
// Ownership:  the caller owns the struct and the keys until done; views of the result live during
//             done.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/splits.md; tests/cluster/shards/split_test.py
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/shards/node_lane.h"
#include "controlplane/operations/operations.h"
#include "txn/command/command_split.h"

struct node_split_call {
    struct slice key;  // full key at which the right half begins
    uint64_t epoch;    // that the shard of `key` must have, or else STALE_SHARD_MAP; 0 = any
    bool at_middle;    // splits that shard in the middle instead; needs `epoch`
    uint64_t deadline_ns;
    // OK with the answer. FAILED_PRECONDITION and ABORTED_RETRY: the leader refused, and the text
    // says why. After any other status the shard may have split all the same.
    void (*done)(struct node_split_call *self, enum status status,
                 const struct command_split *answer, struct slice text);
    // private
    struct node_splits *owner;
    struct router_call call;
    struct buf payload;
};

struct node_splits_config {
    struct node_core *core;  // only to call cleanup/
    struct catalog *catalog;
    const struct operations *operations;
    const struct support *support;
};

struct node_splits *node_splits_create(struct node_lane *lane,
                                       const struct node_splits_config *config);
void node_splits_destroy(struct node_splits *self);

// done may be called before this returns.
void node_splits_start(struct node_splits *self, struct node_split_call *call);
// Begins to look for shards that are too large or too busy, unless it does so already.
void node_splits_begin_checks(struct node_splits *self);
// Reports right halves that the catalog lacks. The first leader of one does so at once.
void node_splits_report(struct node_splits *self, bool first);
// Returns for how long a shard may hold back prepares before a split or a merge.
uint64_t node_splits_pause_ns(const struct node_splits *self);
// Returns whether the replica leads, and the catalog allows a split of its shard.
bool node_splits_are_allowed(const struct node_splits *self, const struct replica *replica);

// These implement callbacks of the participant and the replica table.
enum status node_splits_may_split(struct node_splits *self, const struct shard_descriptor *shard,
                                  struct shard_id right, uint64_t *out_pause_ns, struct err *err);
void node_splits_on_split(struct node_splits *self, const struct shard_descriptor *left,
                          const struct shard_descriptor *right);
enum replica_split_outcome node_splits_outcome(const struct node_splits *self,
                                               const struct shard_split *split,
                                               const struct log_entry *entry);
