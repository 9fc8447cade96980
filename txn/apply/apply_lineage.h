// SPDX-License-Identifier: Apache-2.0
// apply_lineage.h - how the closed spaces of a merged shard combine into one value per id.
// Invariants: the value is what an ABSORB would have stored if it had copied both shards. So
//             it does not depend on how a replica has spread its records over spaces.
// Ownership:  a lineage is immutable and reference counted.
// Thread:     the shard loop; any thread may evaluate a lineage.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "txn/apply/apply.h"

struct apply_shard;

// --- Lineages (apply_lineage.c) ---

// Returns the lineage of the union of two neighbors, whose open spaces have just been closed.
struct bytes *apply__lineage_join(const struct apply_shard *left, const struct apply_shard *right,
                                  struct hlc_ts at);
// Adds a space that hides all earlier ones.
void apply__lineage_push(struct bytes **lineage, uint64_t space);

uint32_t apply__lineage_merges(const struct bytes *lineage);

// What one closed space holds of an id.
struct apply_stored {
    uint64_t space;
    struct bytes *value;
};
// Returns the shard's outcome or record of the id, or NULL. Releases the values.
struct bytes *apply__lineage_evaluate(const struct bytes *lineage, uint8_t kind, uint64_t kept_us,
                                      const struct apply_stored *stored, uint32_t count);

// --- Inherited spaces (apply_space.c) ---

// Returns whether another shard lists the space that `owner` had in that epoch.
bool apply__space_is_inherited(const struct apply *self, struct shard_id owner, uint64_t epoch);
// Clears a space in the batch, unless a shard lists it as closed.
void apply__space_release(struct apply *self, uint64_t name);

// --- One merge (apply_union.c) ---

struct apply_union {
    struct hlc_ts at;        // of the ABSORB
    struct slice bounds[3];  // of the two ranges
};
// Returns what the union has of an id, given the values of the two shards. NULL = nothing.
struct bytes *apply__union(const struct apply_union *merge, uint8_t kind, uint64_t kept_us,
                           struct bytes *left, struct bytes *right);

// --- Getting rid of a lineage (apply_flatten.c) ---

// How far a shard has copied its closed spaces to the open one.
struct apply_flattening {
    uint32_t kinds_done;
    struct txn_id next;
};
// Goes on for up to `count_max` ids.
void apply__flatten(struct apply *self, uint32_t count_max);
// Drops the closed spaces of the shards that are done. Call it just before a flush begins.
void apply__flatten_finish(struct apply *self);
