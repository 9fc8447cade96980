// SPDX-License-Identifier: Apache-2.0
// replica_merge_internal.h - what the other files of a replica ask of the merge code.
// Invariants: an ABSORB closes another replica, so it is applied only between rounds of a turn.
// Ownership:  the table and its replicas embed these structs.
// Thread:     the shard loop.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "dataplane/replica/replica_range.h"
#include "dataplane/shard/shard_range.h"

// A committed ABSORB at which a replica has stopped.
struct replica_absorbing {
    uint64_t index;  // 0 = none
    struct shard_absorb entry;
    uint64_t since_ns;
    bool stuck;  // this node has lacked the right shard for too long: a snapshot will do
    struct replica *next;
};

struct replica_retiring {
    struct shard_id shard;
    bool flushing;
};

// replica_absorb.c
// Returns whether the entry is an ABSORB, which is then left to replica__absorb_all.
bool replica__stops_at_absorb(struct replica *self, const struct log_entry *entry);
void replica__absorb_all(struct replica_table *table);
// The replica closes, or loses its state.
void replica__absorb_forget(struct replica *self);

// replica_merge.c
// Reads from the state machine whether the shard has ceded.
void replica__follow_ceded(struct replica *self);
// Whether voters are changing while the log may hold an unapplied merge. The replica then reports
// itself incomplete, so that the leader does not remove the replicas that have the union.
bool replica__may_lack_union(const struct replica *self);

// replica_retire.c
void replica__retire(struct replica *self);
// Whether a replica that the range has absorbed must first apply its log, which may hold a SPLIT.
bool replica__absorbed_must_replay(struct replica_table *table, const struct shard_range *range);
bool replica__holds_absorbed(const struct replica_table *table, const struct shard_range *range);
void replica__retire_absorbed(struct replica_table *table, const struct shard_range *range);
void replica__retire_flush_begin(struct replica_table *table);
void replica__retire_flush_done(struct replica_table *table);
