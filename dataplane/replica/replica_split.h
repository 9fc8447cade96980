// SPDX-License-Identifier: Apache-2.0
// replica_split.h - a leader proposes that its shard becomes two.
// Invariants: from the moment it appends a SPLIT until it has applied it, the leader is not ready:
//             it serves no read, takes no proposal and changes no members.
// Ownership:  as in replica.h.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/splits.md;
//             tests/unit/txn/participant/participant_split_test.c
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/replica/replica.h"

struct replica_table;
enum { REPLICA_RIGHT_INDEX = 10, REPLICA_RIGHT_TERM = 1 };  // where the log of a right half begins

// Checks the members of a shard that this replica leads. FAILED_PRECONDITION while they change.
// ABORTED_RETRY while a voter that is alive lags: it would need a snapshot of each half.
NODISCARD enum status replica_may_split(const struct replica *self, struct err *err);
// Proposes the SPLIT; the payload of the proposal is ignored. Errors as replica_may_split and
// replica_propose.
NODISCARD enum status replica_propose_split(struct replica *self, struct shard_id right,
                                            struct slice key, struct replica_proposal *proposal);
// Returns the SPLIT that made `right` out of `left`, or zeros if this node has no proof of it.
struct shard_origin replica_table_origin(const struct replica_table *table, struct shard_id left,
                                         struct shard_id right);
