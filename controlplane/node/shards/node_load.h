// SPDX-License-Identifier: Apache-2.0
// node_load.h - measures the load of the shards that this node leads, and decides which split.
// Invariants: nothing is measured in a lane without `heat`.
// Ownership:  all in the config is borrowed. Results are views, valid until the next turn.
// Thread:     the shard loop.
// See:        docs/internals/protocols/cluster.md; tests/unit/controlplane/node/node_load_test.c
#pragma once

#include "controlplane/node/catalog/node_gossip.h"
#include "controlplane/node/shards/node_lane.h"
#include "controlplane/operations/operations_load.h"

enum { NODE_HOT_SHARDS_MAX = 16 };

struct node_hot_shard {
    const struct shard_descriptor *shard;
    uint32_t load_percent;
    enum operations_obstacle obstacle;
    bool awaits_split;  // its load has lasted, and nothing lasting is in the way
    struct slice key;   // the hot key or a recent median; may be empty
};

struct node_load_config {
    struct catalog *catalog;
    struct operations *operations;
    struct node_gossip *gossip;
    uint64_t started_ns;
};

struct node_load *node_load_create(struct node_lane *lane, const struct node_load_config *config);
void node_load_destroy(struct node_load *self);

// Call it after operations_look.
void node_load_measure(struct node_load *self, uint64_t now_ns);
// Lists the hot shards, and returns their number.
uint32_t node_load_hot_shards(const struct node_load *self,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]);
// Returns NULL if nothing is measured.
const struct operations_history *node_load_history(const struct node_load *self);
// Returns the key at which a hot shard should split now, or NULL. The caller unrefs it.
struct bytes *node_load_split_key(struct node_load *self, struct shard_id *out_shard,
                                  struct node_id *out_to);
// Transfers the leadership of the right half, unless `to` is this node.
void node_load_split_done(struct node_load *self, struct shard_id left, struct shard_id right,
                          struct node_id to);
