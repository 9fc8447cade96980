// SPDX-License-Identifier: Apache-2.0
// node_inventory.h - what a node holds of each shard, and would hold if it committed its whole log.
// Invariants: taking an inventory changes nothing; its keys are never NULL.
// Ownership:  an inventory owns its copies and their keys, and begins zeroed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md "Choosing the ranges"
#pragma once

#include "controlplane/node/node_core.h"

enum node_copy_kind {
    NODE_COPY_COMPLETE,
    NODE_COPY_BLANK,    // a first member that has never received an entry
    NODE_COPY_EMPTY,    // it awaits a snapshot, but votes
    NODE_COPY_DAMAGED,  // it does not vote either
    NODE_COPY_REMOVED,  // a tombstone, for all incarnations up to this one
    NODE_COPY_ROUTE,    // no replica: the node routes by a range that its catalog lacks
    NODE_COPY_KIND_COUNT
};

struct node_copy {
    struct node_id node;
    struct shard_id shard;
    struct shard_id source;  // the replica whose log creates this one; otherwise `shard`
    enum node_copy_kind kind;
    struct bytes *start;
    struct bytes *applied_end;  // its range now
    uint64_t applied_epoch;     // 0 = it holds no keys yet
    struct bytes *end;          // its range at the end of its log
    uint64_t epoch;
    bool cedes;
    struct shard_id absorbs;  // by its last unapplied ABSORB; 0 = none
    uint64_t blocked_at;      // an ABSORB that it cannot apply, where its log ends; 0 = none
    bool leads;
    uint64_t incarnation;
    uint64_t last_term;
    uint64_t last_index;
    uint64_t commit;
    struct hlc_ts closed;    // it has every commit up to here
    struct hlc_ts restored;  // the latest step of an in-place restore that it has, or later
    struct raft_membership members;
};

struct node_inventory {
    struct node_copy *copies;
    uint32_t count;
    uint32_t capacity;
};

// Adds what this node holds of the keyspace, or with 0 of all and of the catalog. `catalog` gives
// the ranges of logs that are not open yet.
void node_inventory_take(struct node_inventory *self, struct node_core *core,
                         const struct catalog *catalog, uint32_t keyspace);
// Adds the copy of one open replica, after those that its log splits off. Returns it.
const struct node_copy *node_inventory_take_one(struct node_inventory *self, struct node_core *core,
                                                struct shard_id shard);
void node_inventory_encode(struct codec_writer *w, const struct node_inventory *self);
// Adds the copies of that node, or none if `r` fails.
void node_inventory_decode(struct codec_reader *r, struct node_id node,
                           struct node_inventory *self);
void node_inventory_deinit(struct node_inventory *self);
