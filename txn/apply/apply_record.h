// SPDX-License-Identifier: Apache-2.0
// apply_record.h - a shard's record of a cross-shard transaction.
// Invariants: whether a record has expired depends on entry timestamps alone.
// Ownership:  values; slices view the stored bytes.
// Thread:     the shard loop.
// See:        docs/internals/protocols/transactions.md
#pragma once

#include "txn/apply/apply_sweep.h"

struct apply_shard;

enum { APPLY_RECORD_SIZE_MAX = 2 * COMMAND_PAYLOAD_SIZE_MAX, APPLY_RIVAL_SIZE = 8 + 4 + 8 };

// What became of the latest attempt of a transaction here. While it is prepared, the lock table has
// it too.
struct apply_record {
    enum command_txn_state state;  // PREPARED, COMMITTED, ABORTED
    struct txn_attempt attempt;
    struct hlc_ts begin;
    struct hlc_ts prepared;
    struct hlc_ts until;  // PREPARED: it commits only below this; zero = at any time
    struct hlc_ts commit;
    struct hlc_ts ended;   // timestamp of the entry that resolved it
    bool forgotten;        // every participant has resolved it
    struct slice prepare;  // PREPARED: the encoded command_prepare
    struct slice anchor;   // COMMITTED in a shard that has met a split, until it is forgotten
    struct command_counters counters;  // PREPARED: that its part returns
    // Other committed attempts under this id, encoded. A merge brings them together if a client has
    // used one id for requests on different shards. Their participants may still ask for them.
    struct slice rivals;
    bool has_rivals;  // also set where the views are empty
};
// STATUS_CORRUPT.
NODISCARD enum status apply__record_decode(struct slice value, struct apply_record *out);
// A finished record, as it counts at `now`; STATUS_NOT_FOUND also for one that is too old. Prepared
// ones are found in the lock table.
NODISCARD enum status apply__record_find(struct apply *self, struct apply_shard *shard,
                                         struct txn_id txn, struct hlc_ts now,
                                         struct apply_record *out);
// Stores a new attempt, PREPARED or ABORTED. `part` is empty if its keys are unknown.
void apply__record_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                       const struct apply_record *record, struct slice part);
// Stores how a prepared attempt has ended: with the outcome of its commit, or aborted for NULL.
void apply__record_end(struct apply *self, struct apply_shard *shard,
                       const struct lock_holder *holder, const struct command_outcome *outcome);
// Returns whether the shard will store the outcome if the attempt commits.
bool apply__keeps_outcome(const struct lock_holder *holder);
// Moves the record of a prepared attempt from that space to the shard's open one.
void apply__record_move(struct apply *self, struct apply_shard *shard,
                        const struct lock_holder *holder, uint64_t from);
// What decides whether an outcome or a record of a shard counts. Any thread may use a copy.
struct apply__age {
    uint64_t kept_us;
    struct hlc_ts now;
    struct bytes *start;  // the shard's range; NULL = unknown
    struct bytes *end;
    struct hlc_ts watermark;
    struct hlc_ts widened;  // receipts up to this one cover every key, whatever they store
    bool widens_all;        // so do the others, provided that they overlap the range
};
// Borrows the range.
struct apply__age apply__age_of(const struct apply *self, const struct apply_shard *shard,
                                struct hlc_ts now);
// Returns whether a stored outcome or record has expired for all entries after `now`.
bool apply__is_forgotten(const struct apply__age *age, uint8_t kind, struct slice value);
// Returns the timestamp at which the shard knows the attempt to have committed, or zero.
struct hlc_ts apply__record_commit_of(struct apply *self, struct apply_shard *shard,
                                      struct txn_id txn, struct txn_attempt attempt,
                                      struct hlc_ts now);
void apply__record_encode(struct codec_writer *w, const struct apply_record *record);
// Adds the record to the batch under that kind of key, without its duplicate commits.
void apply__record_store(struct apply *self, const struct apply_shard *shard, uint8_t kind,
                         struct txn_id txn, const struct apply_record *record);
