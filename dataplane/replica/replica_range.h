// SPDX-License-Identifier: Apache-2.0
// replica_range.h - how replicas split and merge their shards.
// Ownership:  as in replica.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/splits.md;
//             tests/unit/txn/participant/participant_split_test.c;
//             docs/internals/protocols/shard-merges.md
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/replica/replica.h"
#include "dataplane/replica/replica_table.h"

// --- Splits ---
// A leader proposes that its shard becomes two.
// Invariants: from the moment it appends a SPLIT until it has applied it, the leader is not ready:
//             it serves no read, takes no proposal and changes no members.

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

// --- Merges ---
// The replicas of two shards that merge.
// Invariants: a leader is not ready while its CEDE or ABSORB is in flight, nor ever again after a
//             CEDE. The log of a merged shard stays until a flush covers the end of its state.

// Whether this replica has applied a CEDE. Its group still elects leaders and changes members.
bool replica_is_ceded(const struct replica *self);
// Whether the log may hold an unapplied CEDE or ABSORB, committed or not. It reads nothing, so the
// entries from before a restart count as such, and so do those below a truncated merge.
bool replica_has_merge_ahead(const struct replica *self);
// Whether both have the same voters, and neither has a membership change in its log.
bool replica_has_voters_of(const struct replica *self, const struct replica *other);
// Returns whether `right` leads, and a quorum of the voters of `left` has acknowledged all that it
// has applied. False while the members of either are changing.
bool replica_is_on_quorum_of(const struct replica *right, const struct replica *left);

// The payloads of these proposals are ignored. Errors as replica_propose.
NODISCARD enum status replica_propose_cede(struct replica *self, struct hlc_ts left_gc,
                                           struct replica_proposal *proposal);
// `right` is ceded, at timestamp `ceded`. UNAVAILABLE while an entry at or below `gc` is in flight.
NODISCARD enum status replica_propose_absorb(struct replica *self, const struct replica *right,
                                             struct hlc_ts ceded, struct hlc_ts gc,
                                             struct replica_proposal *proposal);

// Closes the replica of a merged shard, if it is open, and removes its log after the next flush.
// The caller drops its state at once. UNAVAILABLE as replica_table_remove.
NODISCARD enum status replica_table_retire(struct replica_table *self, struct shard_id shard);
// Whether the shard's log waits for that flush. It must not be opened.
bool replica_table_is_retiring(const struct replica_table *self, struct shard_id shard);
// Returns whether a replica has asked for a snapshot because it cannot absorb this shard.
bool replica_table_is_stuck_on(const struct replica_table *self, struct shard_id right);
