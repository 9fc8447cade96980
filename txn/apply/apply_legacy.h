// SPDX-License-Identifier: Apache-2.0
// apply_legacy.h - outcomes and transaction records in the format from before receipts.
// Invariants: an old entry has the result that it had in the release that logged it. Once a shard
//             uses receipts, only its prepared transactions and FORGETs write this format.
// Ownership:  as in apply_internal.h.
// Thread:     the shard loop; any thread may call the functions that take no `struct apply`.
// See:        txn/apply/legacy/README.md; docs/internals/protocols/transactions.md "Receipts"
#pragma once

#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_record.h"

// --- Outcomes and records (apply_legacy_record.c) ---

// An outcome's record without its shard. STATUS_CORRUPT.
NODISCARD enum status apply__outcome_decode(struct slice value, struct command_outcome *out);
// Also finds an outcome that has expired.
bool apply__legacy_outcome_find(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct command_outcome *out);
void apply__legacy_outcome_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               const struct command_outcome *outcome);

// The legacy halves of the functions with similar names in apply_record.h.
NODISCARD enum status apply__legacy_record_find(struct apply *self, struct apply_shard *shard,
                                                struct txn_id txn, struct hlc_ts now,
                                                struct apply_record *out);
struct hlc_ts apply__legacy_commit_of(struct apply *self, struct apply_shard *shard,
                                      struct txn_id txn, struct txn_attempt attempt,
                                      struct hlc_ts now);
void apply__legacy_record_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                              const struct apply_record *record);
void apply__legacy_record_end(struct apply *self, struct apply_shard *shard,
                              const struct lock_holder *holder, struct apply_record record,
                              const struct command_outcome *outcome);
void apply__legacy_record_move(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                               const struct apply_record *record);
bool apply__legacy_keeps_outcome(const struct lock_holder *holder);
bool apply__legacy_is_expired(const struct apply__age *age, uint8_t kind, struct slice value);

// Applies FORGET to a legacy record. It loses its duplicate commits if none is above item->commit.
void apply__record_forget(struct apply *self, struct apply_shard *shard,
                          const struct command_resolution *item);
// Marks a record as forgotten whose anchor lies in another shard by now: FORGET goes there.
void apply__record_place(const struct apply_shard *shard, struct apply_record *record);
// True when no later entry of the shard can count it.
bool apply__record_is_dead(uint64_t kept_us, const struct apply_record *record, struct hlc_ts now);
// Returns whether only a missing FORGET keeps the stored record. Sets out->attempt, and sets
// out->commit to its newest commit, which may be a duplicate.
bool apply__is_unforgotten(const struct apply__age *age, struct slice value,
                           struct apply_unforgotten *out);
// Appends the record's attempt to a list of duplicate commits of its id.
void apply__duplicate_encode(struct codec_writer *w, const struct apply_record *record);

// --- Closed spaces (apply_legacy_space.c) ---

// Where a shard looks for a legacy outcome or record. Place 0 is its open space, and place i
// is closed space i - 1.
struct apply__lookup {
    uint8_t kind;
    struct txn_id txn;
    uint32_t place;  // in: the first to look in; out: the one that has it
};
// Reads the newest. STATUS_NOT_FOUND; a store that fails ends the process.
NODISCARD enum status apply__space_get(struct apply *self, const struct apply_shard *shard,
                                       struct apply__lookup *lookup, struct buf *out);
uint64_t apply__space_size(const struct apply *self, uint64_t name);  // an estimate
// Returns NULL unless the shard lists that closed space.
const struct apply_space *apply__space_find(const struct apply_shard *shard, uint64_t name);
// Removes what a space holds, in the batch.
void apply__space_clear(struct apply *self, uint64_t name);
// The same for the names in [first, end).
void apply__spaces_clear(struct apply *self, uint64_t first, uint64_t end);
// Clears a space in the batch, unless a shard lists it as closed.
void apply__space_release(struct apply *self, uint64_t name);
// Returns whether a shard other than `except` lists the space as closed.
bool apply__legacy_space_is_listed(const struct apply *self, uint64_t name, struct shard_id except);
// The legacy halves of apply__space_close and apply__spaces_leave.
void apply__legacy_space_close(struct apply *self, struct apply_shard *shard);
void apply__legacy_spaces_leave(struct apply *self, struct apply_shard *shard);

// --- Lineages (apply_lineage.c) ---
// How the closed spaces of a merged shard combine into one value per id.
// Invariants: the value is what an ABSORB would have stored if it had copied both shards. So
//             it does not depend on how a replica has spread its records over spaces.
// Ownership:  a lineage is immutable and reference counted. Any thread may evaluate it.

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
// As apply_flatten. Returns false if there is nothing to copy.
bool apply__legacy_flatten(struct apply *self, uint32_t count_max, bool has_room,
                           enum apply_flatten_step *out_step);

// --- Removing expired records (apply_collect.c) ---

// As apply_collect.
uint32_t apply__legacy_collect(struct apply *self, uint32_t count_max);
