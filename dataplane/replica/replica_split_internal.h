// SPDX-License-Identifier: Apache-2.0
// replica_split_internal.h - what the other files of a replica ask of replica_split.c.
// Invariants: the right halves of a turn open after its entries are in the store.
// Ownership:  the table owns the halves that wait.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/splits.md
#pragma once

#include "dataplane/replica/replica_internal.h"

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
