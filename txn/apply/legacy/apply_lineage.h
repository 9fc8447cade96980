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
// Returns the lineage as it was right after its last merge, which must exist.
struct bytes *apply__lineage_last_merge(const struct bytes *lineage);
// Returns the lineage with `space` in place of `part`, or NULL if it does not contain that.
struct bytes *apply__lineage_replace(const struct bytes *lineage, const struct bytes *part,
                                     uint64_t space);

uint32_t apply__lineage_merges(const struct bytes *lineage);
// Returns the names of its spaces, the oldest first, possibly with repeats. The caller frees them.
uint64_t *apply__lineage_spaces(const struct bytes *lineage, uint32_t *out_count);

// What one closed space holds of an id.
struct apply_stored {
    uint64_t space;
    struct bytes *value;
};
// Returns the shard's outcome or record of the id, or NULL. Releases the values.
struct bytes *apply__lineage_evaluate(const struct bytes *lineage, uint8_t kind, uint64_t kept_us,
                                      const struct apply_stored *stored, uint32_t count);

// --- One merge (apply_union.c) ---

struct apply_union {
    struct hlc_ts at;        // of the ABSORB
    struct slice bounds[3];  // of the two ranges
};
// Returns what the union has of an id, given the values of the two shards. NULL = nothing.
struct bytes *apply__union(const struct apply_union *merge, uint8_t kind, uint64_t kept_us,
                           struct bytes *left, struct bytes *right);

// --- Getting rid of a lineage (apply_flatten.c) ---

struct apply_flattening {
    struct apply_copy *copy;  // under way; may be NULL
    uint64_t next_name;       // of a copy; 0 = not known yet
    uint32_t position;        // of the shard that started the last one
    uint32_t fold_position;   // of the shard whose receipts have their turn
};
// Drops the lineages that are no longer needed.
void apply__flatten_before_flush(struct apply *self);
// Removes the unfinished copy in the batch, if it reads that space.
void apply__flatten_cancel(struct apply *self, uint64_t cleared);
void apply__flatten_end(struct apply *self);
