// SPDX-License-Identifier: Apache-2.0
// replica_room.h - what a table still takes in when the disk under it fills up.
// Invariants: votes, elections, reads, trimming and the catalog continue while the log can be
//             written; a commit is refused before it is proposed, never afterwards.
// Ownership:  the table copies the text.
// Thread:     confined to the shard loop.
// See:        api/node/node_room.h decides; tests/unit/dataplane/replica/replica_room_test.c
#pragma once

#include "dataplane/replica/replica.h"
#include "dataplane/replica/replica_table.h"

enum replica_room {
    REPLICA_ROOM_ENOUGH,
    // What is left is kept for what makes room or must go on: commits that only delete, the
    // catalogue. Other commits end STATUS_NO_SPACE, and no snapshot is taken in.
    REPLICA_ROOM_RESERVE,
    // A follower also drops entries, unless their shard has no quorum without it.
    REPLICA_ROOM_NONE,
    // The log's own space is running out. Deletes are refused, and followers do not catch up.
    REPLICA_ROOM_CRITICAL,
    // A log write is waiting for space. No entries are accepted.
    REPLICA_ROOM_BLOCKED,
    REPLICA_ROOM_COUNT
};

enum replica_peer_disk {
    REPLICA_DISK_WRITABLE,
    REPLICA_DISK_FULL,
    REPLICA_DISK_LOW_BALLAST,  // full, with no space for deletes
    REPLICA_DISK_UNKNOWN
};

void replica_table_set_peer_disk(struct replica_table *self, struct node_id node,
                                 enum replica_peer_disk disk);
// Returns why the leader accepts only proposals that are `in_reserve`, or NULL if it accepts all.
// The text is valid until the next call.
const char *replica_space_refusal(const struct replica *self);
// Returns whether this node and a quorum can still store commits that only delete.
bool replica_has_space_for_deletes(const struct replica *self);
// Iterates over the unanswered proposals, starting from NULL.
struct replica_proposal *replica_next_pending(const struct replica *self,
                                              const struct replica_proposal *previous);

// text says to a human which disk it is, and what the threshold is.
void replica_table_set_room(struct replica_table *self, enum replica_room room, const char *text);
// The rest of a low ballast is kept for reads, elections, erasures and garbage collection.
void replica_table_set_ballast_low(struct replica_table *self, bool is_low);
bool replica_table_is_ballast_low(const struct replica_table *self);
// Notes the bytes that are free beyond the reserve; without this call there are enough.
void replica_table_set_spare(struct replica_table *self, uint64_t size);
enum replica_room replica_table_room(const struct replica_table *self);
const char *replica_table_room_text(const struct replica_table *self);

// Truncates each log to an equal share of `entries_max`, even if lagging peers then need snapshots.
// Keeps unflushed entries, those after an outgoing snapshot, and those from which a live peer is
// catching up. Call only after a successful replica_table_flush_done.
void replica_table_shrink_logs(struct replica_table *self, uint64_t entries_max);
