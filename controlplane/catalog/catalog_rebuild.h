// SPDX-License-Identifier: Apache-2.0
// catalog_rebuild.h - the order to rebuild a cluster, and the command by which release 0.3 did so.
// Invariants: it takes effect once per order; afterwards the shards still cover each keyspace
//             exactly, and no id that the lost nodes may have given out is given again.
// Ownership:  values, except where stated.
// Thread:     as in catalog.h.
// See:        docs/internals/protocols/recovery.md "Rebuilding the catalog";
//             tests/sim/rebuild_test.c
#pragma once

#include "controlplane/catalog/catalog_recover.h"

enum {
    CATALOG_REBUILD_NODE_LEAP = 1000,  // smaller than that of other ids: operators type these
    CATALOG_REBUILD_ID_LEAP = 1 << 16,
    CATALOG_REBUILD_VERSION_SHIFT = 32,  // the bits above count the rebuilds of the catalog
    CATALOG_REBUILD_SIZE_MAX = 16 << 20,
};

// The operator's order. Its survivor stores it in its identity, as do nodes that join through it.
struct catalog_rebuild {
    uint64_t token;                  // of the plan; 0 = never rebuilt, and the rest is zero
    uint32_t first_new_node;         // lower ids are former peers, unless they are kept
    struct shard_recovery recovery;  // of the catalogue's group; its epoch applies to all shards
    struct catalog_gone kept;  // all survivors; empty in an order of release 0.3, which had one
};

// An order ends the record that holds it. It takes no bytes if there is none.
void catalog_rebuild_put(struct codec_writer *w, const struct catalog_rebuild *self);
void catalog_rebuild_get(struct codec_reader *r, struct catalog_rebuild *out);
bool catalog_rebuild_is_former(const struct catalog_rebuild *self, struct node_id node);

// Adds the shard to `kept`, with the survivor as its only member.
void catalog_rebuild_keep(struct shard_map *kept, const struct shard_descriptor *shard,
                          const struct shard_recovery *recovery);
// Encodes REBUILD, which only old logs still hold. The ranges in `kept` override the catalog's.
void catalog_rebuild_encode(struct codec_writer *w, const struct catalog_rebuild *self,
                            const struct shard_map *kept);

// Returns a copy of what the log was applied to, which the caller destroys.
struct catalog *catalog_machine_copy(const struct catalog_machine *self);
struct catalog *catalog_copy(const struct catalog *self);
// Like catalog_apply, for a log entry. A keyspace that it names gets the entry's timestamp.
NODISCARD enum status catalog_apply_entry(struct catalog *self, const struct log_entry *entry,
                                          struct buf *out_result);
