// SPDX-License-Identifier: Apache-2.0
// catalog_range.h - the commands by which the catalog takes part in a split: before it, and
// after.
// Invariants: the ranges of a keyspace have no hole and no overlap after any command; splits of one
//             shard are taken in their order.
// Ownership:  values; keys are views.
// See:        docs/internals/protocols/splits.md;
//             tests/unit/controlplane/catalog/catalog_range_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/shard/shard_range.h"

// Beyond this no id is given out: the rest is kept for splits that are in progress.
enum { CATALOG_SPLIT_SHARDS_MAX = CATALOG_SHARDS_MAX / 10 * 9 };

// The command TAKE_ID. Its result is an id for a right half.
void catalog_take_id_encode(struct codec_writer *w);
// The command REPORT_SPLIT: a right half exists, since that epoch. A retry changes nothing.
void catalog_report_split_encode(struct codec_writer *w, const struct shard_split *split,
                                 uint64_t epoch, struct shard_origin origin);

// Returns the range that a shard had when its keyspace was created. The shard must not be split
// off.
struct shard_range catalog_first_range(const struct catalog *self,
                                       const struct shard_descriptor *shard,
                                       uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE]);
