// SPDX-License-Identifier: Apache-2.0
// catalog_adopt_internal.h - what RECOVER_RANGES and REPLACE share with the other files.
#pragma once

#include "controlplane/catalog/catalog_recover.h"

struct catalog__recover_ranges {
    struct catalog_gone gone;
    uint64_t digest;
    struct shard_map *shards;  // owned
};

// Raises the version and the counters of all ids but those of shards, and gives up former nodes.
void catalog__leap(struct catalog *self, const struct catalog_rebuild *order);
bool catalog__fits_keyspace(const struct catalog *self, const struct shard_descriptor *shard);
void catalog__fence_gone(struct catalog *self, const struct catalog_gone *gone,
                         const struct shard_recovery *recovery);
// `to` keeps its address, and `from` can only be destroyed afterward.
void catalog__assign(struct catalog *to, struct catalog *from);
void catalog__recover_ranges_decode(struct codec_reader *r, struct catalog__recover_ranges *out);
NODISCARD enum status catalog__apply_recover_ranges(struct catalog *self,
                                                    const struct catalog__recover_ranges *command,
                                                    struct err *err);
NODISCARD enum status catalog__apply_replace(struct catalog *self, struct slice delta,
                                             struct err *err);
