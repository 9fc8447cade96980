// SPDX-License-Identifier: Apache-2.0
// catalog_merge.h - the catalog's part in a shard merge, and its list of absorbed shards.
// Invariants: the right shard carries the merge state; an id is in the shard list or the absorbed
//             list, never both; all commands are idempotent.
// Ownership:  returned descriptors are valid until the catalog changes; keys are views.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog/catalog_merge_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

// --- Commands. The result of each is the catalog version afterward. ---

// NONE -> PLANNED. CANCEL_SHARD and a change of the shard's range return it to NONE.
void catalog_plan_merge_encode(struct codec_writer *w, struct shard_id right, uint64_t epoch);
// Returns what applying the plan would: OK, NOT_FOUND or FAILED_PRECONDITION.
NODISCARD enum status catalog_plan_merge_check(const struct catalog *self, struct shard_id right,
                                               uint64_t epoch, struct err *err);
// -> CEDED, also from NONE, because a cancel can lose the race with the CEDE entry.
void catalog_report_cede_encode(struct codec_writer *w, struct shard_id right, uint64_t epoch);
// Reports that `left` has absorbed its right neighbor, and now has this epoch and end key.
void catalog_report_merge_encode(struct codec_writer *w, struct shard_id left, uint64_t epoch,
                                 struct slice end);

// --- Absorbed shards ---

// Only this many split-off shards are remembered. Initial shards stay until their keyspace is
// erased, because catalog_first_range needs them.
enum { CATALOG_ABSORBED_SPLITS_MAX = 1024 };
// Returns the last descriptor of an absorbed shard, or NULL.
const struct shard_descriptor *catalog_absorbed(const struct catalog *self, struct shard_id id);
uint32_t catalog_absorbed_count(const struct catalog *self);
// In id order.
const struct shard_descriptor *catalog_absorbed_at(const struct catalog *self, uint32_t position);

// --- Neighbors, according to the catalog. The routing map may be ahead of it. ---

// Returns the shard with start <= key < end, or NULL.
const struct shard_descriptor *catalog_shard_holding(const struct catalog *self, struct slice key);
// Returns the shard of the key's keyspace with start < key <= end, or NULL.
const struct shard_descriptor *catalog_shard_before(const struct catalog *self, struct slice key);
// Returns the next shard of the same keyspace, or NULL.
const struct shard_descriptor *catalog_right_neighbor(const struct catalog *self,
                                                      const struct shard_descriptor *shard);
// Returns whether `right` has ceded, its voters differ from its left neighbor's, and neither is
// moving. That lasts while each has a voter that takes no more replicas.
bool catalog_merge_is_stalled(const struct catalog *self, const struct shard_descriptor *right);
// Returns the right shard of the merge that this shard takes part in, or NULL.
const struct shard_descriptor *catalog_merge_of(const struct catalog *self,
                                                const struct shard_descriptor *shard);
