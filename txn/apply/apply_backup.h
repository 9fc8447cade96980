// SPDX-License-Identifier: Apache-2.0
// apply_backup.h - what a shard maintains for backups and restores.
// Thread:     the shard loop.
// See:        docs/internals/protocols/backup.md; tests/unit/txn/apply/apply_journal_test.c;
//             docs/internals/protocols/restore.md; tests/sim/fence_test.c
#pragma once

#include "txn/apply/apply.h"
#include "txn/apply/apply_internal.h"

// --- The journal ---
// The changes of a shard's effects and outcomes, kept for backups.
// Invariants: while held.journal.after is not zero, the journal has every later change that this
//             shard has applied, and no other. The log alone decides what it holds.
// Ownership:  inputs are borrowed; all changes go into the batch.

static inline bool apply__has_journal(const struct apply_shard *shard) {
    return shard->held.journal.after.v != 0;
}

// Returns a bound of a shard as a user key; empty at either end of the keyspace.
static inline struct slice apply__user_bound(const struct bytes *bound) {
    const struct slice key = bytes_slice(bound);
    return key.size > SHARD_KEYSPACE_PREFIX_SIZE ? shard_user_key(key) : SLICE_EMPTY;
}

// Returns the key between the entries up to `ts` and all later ones.
struct slice apply__journal_bound(struct shard_id shard, struct hlc_ts ts,
                                  uint8_t out[APPLY_JOURNAL_BOUND_SIZE]);

struct apply__journal_entry {
    struct command_record record;  // of a removal: with the value before it
    struct command_fact fact;
    struct hlc_ts removed;  // zero = the record was added
};
NODISCARD enum status apply__journal_decode(struct slice key, struct slice value,
                                            struct apply__journal_entry *out);

// Notes a change as apply__set_effect takes it.
void apply__journal_effect(struct apply *self, const struct apply_shard *shard,
                           const struct command_effect *effect, struct slice head,
                           struct slice tail);
// Makes the reads that noting a consume at `ts` needs (apply_reads.h).
void apply__journal_read_ahead(struct apply *self, const struct apply_shard *shard,
                               const struct command_mutation *mutation, struct hlc_ts ts);
void apply__journal_outcome(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                            const struct command_outcome *outcome, struct hlc_ts ts);
struct command_fact apply__outcome_fact(const struct apply_shard *shard, struct txn_id txn,
                                        const struct command_outcome *outcome);

// Starts, trims or drops the journal as the pins require. The caller stores shard->held.
void apply__journal_follow_pins(struct apply *self, struct apply_shard *shard, struct hlc_ts now);
// After an entry: drops the journal if its last pin has expired.
void apply__journal_expire(struct apply *self, struct apply_shard *shard);
// Returns whether an ABSORB may copy the journal.
bool apply__journal_is_small(struct apply *self, const struct apply_shard *shard);
// Leaves the union with a journal from the time on at which both shards had one.
void apply__journal_absorb(struct apply *self, struct apply_shard *left,
                           const struct apply_shard *right, struct hlc_ts now);

// apply_import.c
void apply__import(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                   struct apply_result *out);

// --- The fence ---
// How entries change the fence of a shard, and are checked against it.
// Invariants: only the log changes a fence, so it is the same on all replicas at one index.

struct apply_shard;

// PERMISSION_DENIED: another restore or run holds the shard. ABORTED_RETRY: the fence is raised,
// but transactions are still prepared. The caller stores the fence.
NODISCARD enum status apply__fence_order(struct apply_shard *shard, const struct log_entry *entry);
void apply__fence_absorb(struct command_fence *left, const struct command_fence *right,
                         struct hlc_ts now);
// Drops the gaps that gc has passed.
void apply__fence_trim(struct command_held *held);
