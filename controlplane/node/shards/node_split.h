// SPDX-License-Identifier: Apache-2.0
// node_split.h - splits and merges. Any node can start a split: it takes an id from the catalog,
// then asks the shard's leader.
// Invariants: done is called once; an id is never asked for with two keys.
// Ownership:  the caller owns the struct and the keys until done; views of the result live during
//             done.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/splits.md; tests/cluster/shards/split_test.py
#pragma once

#include "controlplane/node/node_core.h"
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
    struct node_core *core;
    struct router_call call;
    struct buf payload;
};

// done may be called before this returns.
void node_core_split(struct node_core *self, struct node_split_call *call);

// --- Merges, for the core
// A node's part in a merge, from the CEDE on.
// Invariants: nothing is stored: the replicas and the catalog show what remains to be done.
// Ownership:  the core owns the state.
// See:        docs/internals/protocols/shard-merges.md

void node_core__absorb_create(struct node_core *self);
// Call it after the router is destroyed.
void node_core__absorb_destroy(struct node_core *self);
// Proposes ABSORBs, reports to the catalog, and removes the replicas of merged shards.
void node_core__advance_merges(struct node_core *self);
void node_core__advance_merges_soon(struct node_core *self);
enum status node_core__may_cede(void *ctx, const struct replica *replica,
                                struct participant_cede *out, struct err *err);
void node_core__on_ceded(void *ctx, struct shard_id shard);
void node_core__on_absorbed(void *ctx, const struct shard_descriptor *left, struct shard_id right);

// Notes a merged shard that has a log or a state here, but no open replica.
void node_core__note_absorbed(struct node_core *self, struct shard_id shard);
