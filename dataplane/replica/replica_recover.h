// SPDX-License-Identifier: Apache-2.0
// replica_recover.h - a replica that has lost its majority tells what it holds, and goes on alone.
// Invariants: all of its log commits, whether it had been committed or not; it goes on under a new
//             incarnation and a far later term, so no former member can speak to it.
// Ownership:  as in replica_table.h.
// Thread:     as in replica_table.h.
// See:        docs/internals/protocols/recovery.md "Shard quorum loss";
//             tests/sim/fleet_test.c
#pragma once

#include "dataplane/replica/replica_table.h"
#include "dataplane/shard/shard_recovery.h"

uint64_t replica_last_term(const struct replica *self);

// Makes the replica the only voter, and opens it anew by the descriptor. No effect once it is.
// FAILED_PRECONDITION: it is not whole, or another than the order names. UNAVAILABLE: a snapshot or
// a flush has to end first. Never from a callback of that replica.
NODISCARD enum status replica_table_go_alone(struct replica_table *self,
                                             const struct shard_descriptor *descriptor,
                                             const struct shard_recovery *order);

// Returns the right shard of the committed ABSORB at which the replica has stopped; 0 = none.
struct shard_id replica_awaited_shard(const struct replica *self);
// Discards the log from that ABSORB on, and reopens the replica, which must have gone alone. This
// loses committed entries. UNAVAILABLE as above.
NODISCARD enum status replica_table_abandon_absorb(struct replica_table *self,
                                                   const struct shard_descriptor *descriptor);

// While they are held, every leader on this node answers proposals with UNAVAILABLE.
void replica_table_hold_proposals(struct replica_table *self, bool hold);
