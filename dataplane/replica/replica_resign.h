// SPDX-License-Identifier: Apache-2.0
// replica_resign.h - how a node that should not lead gives its leaderships away.
// Invariants: a shard with a single voter stays where it is, since nobody else could lead it; after
//             replica_table_resign nothing else is led here; a sick table asks for no support and
//             never campaigns.
// Ownership:  the table, see replica_table.h (which holds replica_table_resign).
// Thread:     confined to the shard loop.
// See:        dataplane/replica/README.md; tests/unit/dataplane/replica/replica_resign_test.c
#pragma once

#include "dataplane/raft/raft_reason.h"
#include "dataplane/replica/replica_table.h"

// Offers every leadership to a voter that can take over, and steps down where there is none, or
// where the offer was not taken within two election timeouts. What is in flight goes on until then.
// For RAFT_REASON_DISK a voter that is burdened or unfit gets no offer, and its leader stays rather
// than step down. Returns whether a leader has stayed for that.
bool replica_table_give_away(struct replica_table *self, enum raft_reason reason);
// Offers every leadership to a voter that has everything, and keeps what nobody takes.
void replica_table_offer(struct replica_table *self, enum raft_reason reason);
// Sick: asks for no support and never campaigns, until it is told that all is well again.
void replica_table_set_sick(struct replica_table *self, bool sick);
// Returns what the node has last reported of itself.
enum replica_fitness replica_table_fitness(const struct replica_table *table, struct node_id node);
// Returns whether another node could lead. During a move, this one may not be a voter itself.
bool replica_has_other_voter(const struct replica *self);
// Notes that a read or a snapshot of this replica failed on the disk.
void replica_note_unreadable(struct replica *self);
// Returns whether that happened during its current leadership, at most once per `interval_ns`.
bool replica_take_unreadable(struct replica *self, uint64_t interval_ns);
