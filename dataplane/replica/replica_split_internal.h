// SPDX-License-Identifier: Apache-2.0
// replica_split_internal.h - what the other files of a replica ask of replica_split.c.
// Invariants: the right halves of a turn open after its entries are in the store.
// Ownership:  the table owns the halves that wait.
// Thread:     the shard loop.
// See:        docs/internals/protocols/splits.md; tests/sim/missed_range_test.c
#pragma once

#include "dataplane/replica/replica_internal.h"
#include "dataplane/shard/shard_range.h"

// Stops serving until this change of the range is applied. Earlier entries wait for no turn.
void replica__pause_until(struct replica *self, const struct replica_proposal *proposal);

// Takes range and epoch of the descriptor from the store.
void replica__follow_range(struct replica *self);
// Returns how many entries precede an uncommitted SPLIT of a state that this replica lacks. It
// would get no right half from that entry, so it must not count toward the quorum.
uint32_t replica__entries_to_accept(const struct replica *self, const struct raft_message *append);
// Persists the commit index if the message, which Raft has just handled, holds a SPLIT.
void replica__entries_accepted(struct replica *self, const struct raft_message *append);
// Applies the entry if it is a SPLIT, and returns whether it is one.
bool replica__apply_split(struct replica *self, const struct log_entry *entry,
                          struct apply_result *out);
// Splits the state at an entry that is in no log. Opens the right half.
void replica__split_off(struct replica_table *table, struct shard_id donor,
                        const struct log_entry *entry, const struct shard_split *split);
void replica__open_halves(struct replica_table *table);
// Applies what is committed, and returns whether the log is no longer needed for a right half.
bool replica__may_go(struct replica *self);
bool replica__range_differs(const struct replica *self, uint64_t epoch);
// Whether a snapshot of another epoch must wait for committed entries, which may include a SPLIT.
bool replica__must_replay(struct replica *self);
bool replica__has_place_for(const struct replica *self, const struct shard_range *range);

// --- Split proofs ---
// Proofs that SPLIT entries committed, which outlast the log.
// Invariants: a proof names a committed entry, so it is safe to store or use at any time.
// Ownership:  the state machine stores one list per shard; arguments are borrowed.

enum { REPLICA_PROOFS_MAX = 64 };

struct replica_proof {
    struct shard_id shard;
    struct shard_id right;
    uint64_t index;
    uint64_t term;
    struct hlc_ts timestamp;  // an unsafe recovery may reuse the index and the term
};

// The latest splits of a shard and of those that it came from.
struct replica_proofs {
    uint32_t count;
    struct replica_proof items[REPLICA_PROOFS_MAX];
};

// An empty list takes no bytes, and a list extends to the end of its input.
void replica__proofs_encode(struct codec_writer *w, const struct replica_proofs *self);
void replica__proofs_decode(struct codec_reader *r, struct replica_proofs *out);

void replica__proofs_load(const struct state_machine *machine, struct shard_id shard,
                          struct replica_proofs *out);
// Records a committed SPLIT of this replica.
void replica__proofs_note(struct replica *self, const struct log_entry *split,
                          struct shard_id right);
// Adds the proofs of a shard to those of one that takes over its keys. `self` is either one.
void replica__proofs_inherit(const struct replica *self, struct shard_id from, struct shard_id to);
// Stores the proofs of an offer for `range`, and commits the proven splits of the replicas that
// hold its keys. Returns false if the snapshot must wait until the catalog has caught up.
bool replica__proofs_receive(struct replica *self, const struct shard_range *range,
                             const struct replica_proofs *proofs);
// Commits the splits in this replica's log that the catalog proves.
void replica__proofs_recall(struct replica *self);
