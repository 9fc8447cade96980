// SPDX-License-Identifier: Apache-2.0
// catalog_rebuild.h - the command that makes a lone survivor the whole cluster.
// Invariants: it takes effect once per order; afterwards the shards still cover each keyspace
//             exactly, and no id that the lost nodes may have given out is given again.
// Ownership:  values, except where stated.
// Thread:     as in catalog.h.
// See:        docs/internals/protocols/recovery.md "Rebuilding a cluster";
//             tests/sim/rebuild_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/shard/shard_recovery.h"

enum {
    CATALOG_REBUILD_NODE_LEAP = 1000,  // smaller than that of other ids: operators type these
    CATALOG_REBUILD_SIZE_MAX = 16 << 20,
};

// The operator's order. Every node of a rebuilt cluster stores the latest one in its identity.
struct catalog_rebuild {
    uint64_t token;                  // of the plan; 0 = never rebuilt, and the rest is zero
    uint32_t first_new_node;         // all lower ids but the survivor's are former peers
    struct shard_recovery recovery;  // of the catalogue's group; its epoch applies to all shards
};

// An order ends the record that holds it. It takes no bytes if there is none.
void catalog_rebuild_put(struct codec_writer *w, const struct catalog_rebuild *self);
void catalog_rebuild_get(struct codec_reader *r, struct catalog_rebuild *out);
bool catalog_rebuild_is_former(const struct catalog_rebuild *self, struct node_id node);

// Adds the shard to `kept`, with the survivor as its only member.
void catalog_rebuild_keep(struct shard_map *kept, const struct shard_descriptor *shard,
                          const struct shard_recovery *recovery);
// Encodes REBUILD. The ranges in `kept` override those of the catalogue.
void catalog_rebuild_encode(struct codec_writer *w, const struct catalog_rebuild *self,
                            const struct shard_map *kept);

// Returns a copy of what the log was applied to, which the caller destroys. NULL while the node
// serves a newer catalogue than that.
struct catalog *catalog_machine_copy(const struct catalog_machine *self);
