// SPDX-License-Identifier: Apache-2.0
// node_load.h - measures the load of the shards that this node leads, and decides which split.
// Invariants: nothing is measured without config.samples_heat and CLUSTER_VERSION_SHARD_LOAD.
// Ownership:  results are views, valid until the next turn.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/cluster.md; tests/unit/controlplane/node/node_load_test.c
#pragma once

#include "controlplane/node/node_core.h"
#include "controlplane/operations/operations_history.h"

enum { NODE_HOT_SHARDS_MAX = 16 };

struct node_hot_shard {
    const struct shard_descriptor *shard;
    uint32_t load_percent;
    const char *reason;  // why it has not split; see HotShard in lightcone.proto
    struct slice key;    // the hot key or a recent median; may be empty
};
// Lists the hot shards that this node leads, and returns their number.
uint32_t node_core_hot_shards(const struct node_core *core,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]);
// Returns NULL while nothing is measured.
const struct operations_history *node_core_load_history(const struct node_core *core);
