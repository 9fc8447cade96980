// SPDX-License-Identifier: Apache-2.0
// catalog_recover.h - the commands of unsafe recovery.
// Invariants: one change gives up the lost nodes and records the recovery; a shard's members change
//             only by the survivor's report, as they do for any shard.
// See:        docs/internals/protocols/recovery.md "Shard quorum loss";
//             tests/unit/controlplane/catalog/catalog_recover_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/shard/shard_recovery.h"

bool catalog_is_among(struct node_id node, const struct node_id *nodes, uint32_t count);

// Nodes that an operator declares permanently lost.
struct catalog_gone {
    uint32_t count;
    struct node_id nodes[CATALOG_NODES_MAX];
};
void catalog_gone_encode(struct codec_writer *w, const struct catalog_gone *self);
void catalog_gone_decode(struct codec_reader *r, struct catalog_gone *out);
// Returns whether the node is among them, or was given up before.
bool catalog_gone_has(const struct catalog *catalog, const struct catalog_gone *self,
                      struct node_id node);
// NOT_FOUND (node), FAILED_PRECONDITION (the catalog has no quorum without them).
NODISCARD enum status catalog_gone_check(const struct catalog *catalog,
                                         const struct catalog_gone *self, struct err *err);

// --- Rebuilding the cluster
// The order to rebuild a cluster.
// Invariants: it takes effect once per order; afterwards the shards still cover each keyspace
//             exactly, and no id that the lost nodes may have given out is given again.
// See:        docs/internals/protocols/recovery.md "Rebuilding the catalog";
//             tests/sim/rebuild_test.c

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
    struct shard_recovery recovery;  // of the catalog's group; its epoch applies to all shards
    struct catalog_gone kept;  // all survivors; empty in an order of release 0.3, which had one
};

// An order ends the record that holds it. It takes no bytes if there is none.
void catalog_rebuild_put(struct codec_writer *w, const struct catalog_rebuild *self);
void catalog_rebuild_get(struct codec_reader *r, struct catalog_rebuild *out);
bool catalog_rebuild_is_former(const struct catalog_rebuild *self, struct node_id node);

// Adds the shard to `kept`, with the survivor as its only member.
void catalog_rebuild_keep(struct shard_map *kept, const struct shard_descriptor *shard,
                          const struct shard_recovery *recovery);

// Returns a copy of what the log was applied to, which the caller destroys.
struct catalog *catalog_machine_copy(const struct catalog_machine *self);
struct catalog *catalog_copy(const struct catalog *self);
// Like catalog_apply, for a log entry. A keyspace that it names gets the entry's timestamp.
NODISCARD enum status catalog_apply_entry(struct catalog *self, const struct log_entry *entry,
                                          struct buf *out_result);

// --- Adopting the surviving ranges
// The commands by which the catalog adopts what survived a loss of quorum.
// Invariants: the shards still cover each keyspace exactly; a command takes effect once; no id that
//             the lost nodes may have given out is given again.
// Ownership:  values; maps and catalogs are borrowed.
// See:        docs/internals/protocols/recovery.md; tests/sim/survivors_test.c

// Returns how often the catalog of this version was rebuilt. Versions of different generations may
// come from different histories.
static inline uint64_t catalog_generation(uint64_t version) {
    return version >> 32;
}

uint64_t catalog_shard_next(const struct catalog *self);

// RECOVER_RANGES gives up the nodes, and puts `shards` in the place of those that they overlap. It
// is refused if those have changed since `catalog`. Its result is the catalog's version afterward.
void catalog_recover_ranges_encode(struct codec_writer *w, const struct catalog *catalog,
                                   const struct catalog_gone *gone, const struct shard_map *shards);

// Turns a private copy into the next generation: the order's survivor is the only member, and the
// nodes that it does not keep are given up. Its cluster version is at least CLUSTER_VERSION_MIN. No
// shard has an id above `largest_shard` yet.
void catalog_begin_generation(struct catalog *self, const struct catalog_rebuild *order,
                              struct shard_id largest_shard);
// Changes the shards of a private copy as RECOVER_RANGES does.
NODISCARD enum status catalog_adopt_shards(struct catalog *self, const struct shard_map *shards,
                                           struct err *err);
// REPLACE makes a catalog of an earlier generation equal to this one.
void catalog_replace_encode(struct codec_writer *w, const struct catalog *catalog);

// Lets a machine without a state apply a log from its first entry, which REPLACE must follow.
void catalog_machine_begin_empty(struct catalog_machine *self, struct node_id member);
