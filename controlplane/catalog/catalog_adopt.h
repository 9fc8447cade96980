// SPDX-License-Identifier: Apache-2.0
// catalog_adopt.h - the commands by which the catalog adopts what survived a loss of quorum.
// Invariants: the shards still cover each keyspace exactly; a command takes effect once; no id that
//             the lost nodes may have given out is given again.
// Ownership:  values; maps and catalogs are borrowed.
// Thread:     as in catalog.h.
// See:        docs/internals/protocols/recovery.md; tests/sim/survivors_test.c
#pragma once

#include "controlplane/catalog/catalog_rebuild.h"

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
// nodes that it does not keep are given up. No shard has an id above `largest_shard` yet.
void catalog_begin_generation(struct catalog *self, const struct catalog_rebuild *order,
                              struct shard_id largest_shard);
// Changes the shards of a private copy as RECOVER_RANGES does.
NODISCARD enum status catalog_adopt_shards(struct catalog *self, const struct shard_map *shards,
                                           struct err *err);
// REPLACE makes a catalog of an earlier generation equal to this one.
void catalog_replace_encode(struct codec_writer *w, const struct catalog *catalog);

// Lets a machine without a state apply a log from its first entry, which REPLACE must follow.
void catalog_machine_begin_empty(struct catalog_machine *self, struct node_id member);
