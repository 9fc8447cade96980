// SPDX-License-Identifier: Apache-2.0
// replica_recover.h - recovery from quorum loss and from log corruption.
// Thread:     the shard loop.
// See:        docs/internals/protocols/recovery.md "Shard quorum loss"; tests/sim/fleet_test.c;
//             docs/internals/protocols/replication.md "Corruption"; tests/sim/corruption_test.c
#pragma once

#include "dataplane/replica/replica_table.h"
#include "dataplane/shard/shard_recovery.h"

// --- Quorum loss ---
// A replica that has lost its quorum reports what it holds, and becomes the only voter.
// Invariants: all of its log commits, whether it had been committed or not; it continues under a
//             new incarnation and a much later term, so it ignores all former members.

uint64_t replica_last_term(const struct replica *self);

struct replica_command {
    uint64_t shard_epoch;
    struct slice payload;
};

// How a log changes as its replica becomes the only voter.
struct replica_takeover {
    uint64_t epoch;          // its new incarnation and config_epoch
    uint64_t discards_from;  // an unapplied index; 0 = the whole log is kept
    uint32_t command_count;  // these are applied before it serves
    const struct replica_command *commands;
};

// Makes the complete replica the only voter, and opens it again by the descriptor. UNAVAILABLE: a
// snapshot or a flush has to end first. Never from a callback of that replica.
NODISCARD enum status replica_table_go_alone(struct replica_table *self,
                                             const struct shard_descriptor *descriptor,
                                             const struct replica_takeover *takeover);
// Does the same for a shard that has no log here, and whose state machine is empty.
NODISCARD enum status replica_table_begin_alone(struct replica_table *self,
                                                const struct shard_descriptor *descriptor,
                                                const struct replica_takeover *takeover);
// Commits the log up to this entry without a quorum. Returns whether it is applied that far.
bool replica_force_commit(struct replica *self, uint64_t index, uint64_t term);
// Gives the applied state from the shard's first key on to a new replica of that shard, and leaves
// this one without state. A crash before a flush undoes that. UNAVAILABLE as
// replica_table_go_alone.
NODISCARD enum status replica_donate(struct replica *self, const struct shard_descriptor *to);
// Does the same from a remnant, given its latest timestamp and that up to which it is complete.
NODISCARD enum status replica_table_revive(struct replica_table *self, struct shard_id remnant,
                                           struct hlc_ts latest, struct hlc_ts complete,
                                           const struct shard_descriptor *to);
// Turns the state into a remnant, and leaves the replica without state. It can be removed after a
// flush.
// UNAVAILABLE as replica_table_remove.
NODISCARD enum status replica_set_aside(struct replica *self);
// Makes a replica without state hold no keys until it gets a snapshot. Its descriptor takes the
// range of `current`. Returns false, and does nothing, if it has state or is receiving a snapshot.
bool replica_release_keys(struct replica *self, const struct shard_descriptor *current);
// Closes the replica and keeps its log, so that it can be opened on another state.
void replica_table_close(struct replica_table *self, struct shard_id shard);

// Returns whether the replica is complete, and has ever received an entry.
bool replica_has_copy(const struct replica *self);

// Commits the entries that a later entry shows to have been applied by its leader. The stored
// commit index may be far behind them, and no leader may be left to raise it.
void replica_infer_commit(struct replica *self);

// --- Log repair ---
// Removes unreadable log entries whose effects the data store has flushed.
// Invariants: a repair is a trim. The log's last index, last term, ceiling and vote do not change.
// Ownership:  the table, see replica_table.h.

enum replica_repair {
    REPLICA_REPAIR_NONE,
    REPLICA_REPAIR_WAITING,  // an unreadable entry has yet to be applied or replaced by a snapshot
    REPLICA_REPAIR_NEEDS_FLUSH,
};

// Takes time linear in the number of replicas.
enum replica_repair replica_table_repair_state(const struct replica_table *self);
// Records in each log what the latest flush covers. Precedes replica_table_flush_done.
void replica_table_checkpoint(struct replica_table *self);
// Trims the unreadable entries that those checkpoints cover.
void replica_table_repair(struct replica_table *self);
