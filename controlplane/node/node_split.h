// SPDX-License-Identifier: Apache-2.0
// node_split.h - has a shard split, from any node: takes an id from the catalogue, then asks the
// shard's leader.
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
    // Halves the shard that holds `key` in this epoch, wherever its middle is; 0 = split at `key`.
    uint64_t halve_epoch;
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
