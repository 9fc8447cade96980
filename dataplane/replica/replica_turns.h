// SPDX-License-Identifier: Apache-2.0
// replica_turns.h - fair sharing: while keyspaces compete, a node's leaders pass at most a quantum
// of each one's commits to Raft per log sync. The rest waits in the queue for the unsynced budget.
// Invariants: a turn with any quantum left admits one more commit of any cost. No entry overtakes
//             those of its own shard. Turns affect only how long a commit waits.
// Ownership:  a part of the table. Waiting commits count toward the budget for proposals.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md; tests/sim/share_test.c
#pragma once

#include "dataplane/replica/replica.h"
#include "dataplane/shard/shard_cost.h"

// 0 turns fair sharing off, as it is at first.
void replica_table_set_quantum(struct replica_table *self, uint64_t quantum);
// Makes a keyspace compete with the others for a second. Commits do so by themselves.
void replica_table_note_active(struct replica_table *self, uint32_t keyspace);
// Likewise for the replica's keyspace, after a read or smaller commit that is not background work.
// Its bulk commits then yield, and its jobs pause.
void replica_note_foreground(struct replica *self);
// Returns whether a bulk commit should not be proposed yet: it would have to wait, and delay the
// smaller requests of its own keyspace.
bool replica_should_yield(const struct replica *self, uint64_t cost);
// Returns whether a bulk job in this keyspace would delay other requests on this node.
bool replica_table_has_other_clients(const struct replica_table *self, uint32_t keyspace);
// Returns how much a commit of this cost can add to the pauses of all jobs.
uint64_t replica_pause_gap_ns_max(uint64_t cost);
// Returns how many nanoseconds such a job should wait before it replaces a commit of this cost.
uint64_t replica_table_reserve_pause(struct replica_table *self, uint64_t cost);
