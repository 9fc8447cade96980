// SPDX-License-Identifier: Apache-2.0
// node_tiling.h - decides which surviving copy each key continues from after a loss of quorum.
// Invariants: the ranges cover the catalog's keyspaces exactly; a shard that has its quorum is left
//             alone; the epoch of a key never falls, on any node that has answered.
// Ownership:  a tiling borrows the catalog and the inventory, which it sorts, and owns its ranges.
// Thread:     any; it reads nothing else.
// See:        docs/internals/protocols/recovery.md; tests/model/survivors.py
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/node_inventory.h"

enum node_fate { NODE_FATE_INTACT, NODE_FATE_RECOVERED, NODE_FATE_LOST };

// A shard as it is after the recovery.
struct node_range {
    struct shard_id shard;
    struct bytes *start;  // borrowed, like the next
    struct bytes *end;
    uint64_t epoch;
    enum node_fate fate;
    const struct node_copy *copy;    // that it continues from; NULL if the catalog alone knows it
    const struct node_copy *unused;  // of a lost range: one that holds some of its keys, or NULL
    struct hlc_ts recency;           // orders the donors of one epoch
    bool is_new;                     // it is cut off a copy, or off a lost shard
    bool is_donated;                 // it is the first range from a copy that does not continue
    bool unsettled;                  // it is changing, so that a later plan will differ
};

struct node_tiling {
    // In.
    const struct catalog *catalog;
    struct node_inventory *inventory;
    const struct catalog_gone *answered;  // the nodes whose copies the inventory has
    uint32_t keyspace;                    // 0 = all
    bool accepts_blank;                   // a blank replica counts as a copy
    // Out, in key order.
    struct node_range *ranges;
    uint32_t count;
    uint32_t capacity;
};

void node_tiling_compute(struct node_tiling *self);
void node_tiling_deinit(struct node_tiling *self);
// Narrows the tiling to the ranges that can only be recovered together with the catalog's shard.
void node_tiling_narrow(struct node_tiling *self, const struct shard_descriptor *shard);
// Reports the keyspace's shards as the catalog has them, and those without a quorum as lost.
void node_tiling_abandon(struct node_tiling *self, uint32_t keyspace);
// Adds the descriptors that have to change. `order` gives the epoch and the signature.
void node_tiling_describe(const struct node_tiling *self, const struct shard_recovery *order,
                          struct shard_map *out);

// Returns the complete copy of the shard with the most up-to-date log, or NULL. Needs a computed
// tiling, or sorts the inventory.
const struct node_copy *node_tiling_best(struct node_tiling *self, struct shard_id shard);
// Returns whether the nodes that have answered can elect a leader among the copy's members.
bool node_tiling_has_quorum(const struct node_tiling *self, const struct node_copy *copy);
