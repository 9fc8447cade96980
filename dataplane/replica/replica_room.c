// SPDX-License-Identifier: Apache-2.0
// replica_room.c - admission by the room that is left on the disk.
//
// It is decided before an entry enters the history, by the leader that would propose it. A follower
// has no such choice: what a quorum committed has to be stored, or this node falls behind. So it
// falls behind, by dropping the entries as a bad network would; its leader tries again, more and
// more slowly, and catches it up (or sends a snapshot) when there is room again. It still votes.
// Rejected: to stop the process, which would take from the shard a voter that is fine.
//
// A shard that needs full voters for a quorum would stop serving reads that way. There, the leader
// refuses commits as if it were full itself, and the followers store the little that remains.
//
// The node gives its leaderships away meanwhile: see controlplane/operations/operations_leaders.c.

#include "dataplane/replica/replica_room.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_internal.h"

#include <stdio.h>

void replica_table_set_room(struct replica_table *self, enum replica_room room, const char *text) {
    ASSERT(room < REPLICA_ROOM_COUNT);
    self->room = room;
    (void)snprintf(self->room_text, sizeof(self->room_text), "%s", text);
}

void replica_table_set_ballast_low(struct replica_table *self, bool is_low) {
    self->is_ballast_low = is_low;
}

bool replica_table_is_ballast_low(const struct replica_table *self) {
    return self->is_ballast_low;
}

void replica_table_set_spare(struct replica_table *self, uint64_t size) {
    self->spare_size = size;
}

enum replica_room replica_table_room(const struct replica_table *self) {
    return self->room;
}

const char *replica_table_room_text(const struct replica_table *self) {
    return self->room_text;
}

void replica_table_set_peer_disk(struct replica_table *self, struct node_id node,
                                 enum replica_peer_disk disk) {
    struct replica_peer *peer = replica__peer(self, node);
    if (peer != NULL) { peer->disk = disk; }
    self->had_full_peer |= disk == REPLICA_DISK_FULL || disk == REPLICA_DISK_LOW_BALLAST;
}

static enum replica_peer_disk disk_of(struct replica_table *table, struct node_id node) {
    if (node_id_equal(node, table->config.self)) {
        return table->room == REPLICA_ROOM_ENOUGH ? REPLICA_DISK_WRITABLE : REPLICA_DISK_FULL;
    }
    const struct replica_peer *peer = replica__peer(table, node);
    return peer != NULL ? peer->disk : REPLICA_DISK_UNKNOWN;
}

// Returns a voter that is at least as full as `level` if a quorum needs one, or else node 0.
static struct node_id needed_voter(const struct replica *self, enum replica_peer_disk level) {
    const struct raft_membership *members = raft_members(self->raft);
    for (int outgoing = 0; outgoing <= 1; outgoing++) {
        struct node_id full = {0};
        int margin = 0;
        for (uint32_t i = 0; i < members->count; i++) {
            const struct raft_member *member = &members->members[i];
            if (outgoing ? !member->outgoing : member->role != RAFT_VOTER) { continue; }
            const enum replica_peer_disk disk = disk_of(self->table, member->node);
            margin += disk < level ? 1 : -1;
            if (disk >= level && disk != REPLICA_DISK_UNKNOWN) { full = member->node; }
        }
        if (margin <= 0 && full.v != 0) { return full; }
    }
    return (struct node_id){0};
}

const char *replica_space_refusal(const struct replica *self) {
    struct replica_table *table = self->table;
    if (table->room != REPLICA_ROOM_ENOUGH) { return table->room_text; }
    if (!table->had_full_peer) { return NULL; }
    const struct node_id full = needed_voter(self, REPLICA_DISK_FULL);
    if (full.v == 0) { return NULL; }
    (void)snprintf(table->quorum_text, sizeof(table->quorum_text),
                   "not enough space on the disk of node %u, which the shard needs for a quorum: "
                   "free more than disk.reserve_mb there",
                   full.v);
    return table->quorum_text;
}

bool replica_has_space_for_deletes(const struct replica *self) {
    if (self->table->room >= REPLICA_ROOM_CRITICAL) { return false; }
    return !self->table->is_ballast_low && needed_voter(self, REPLICA_DISK_LOW_BALLAST).v == 0;
}

struct replica_proposal *replica_next_pending(const struct replica *self,
                                              const struct replica_proposal *previous) {
    return previous != NULL ? previous->next : self->pending_head;
}

bool replica__has_room(const struct replica *self, const struct replica_proposal *proposal) {
    return proposal->in_reserve || shard_id_equal(self->descriptor.id, SHARD_CATALOG) ||
           replica_space_refusal(self) == NULL;
}

// A follower cannot always tell, because it drops new memberships along with the commands.
bool replica__needs_full_voter(const struct replica *self) {
    return self->table->had_full_peer && needed_voter(self, REPLICA_DISK_FULL).v != 0;
}

static bool must_store(const struct replica *self, const struct raft_message *message) {
    const enum replica_room room = self->table->room;
    if (room == REPLICA_ROOM_BLOCKED) { return false; }
    if (shard_id_equal(self->descriptor.id, SHARD_CATALOG)) { return true; }
    const bool is_far_behind = message->index + message->entry_count < message->commit;
    if (room == REPLICA_ROOM_CRITICAL && is_far_behind) { return false; }
    for (uint32_t i = 0; i < message->entry_count; i++) {
        if (message->entries[i].kind == LOG_ENTRY_COMMAND) {
            return message->is_needed || needed_voter(self, REPLICA_DISK_FULL).v != 0;
        }
    }
    return true;
}

bool replica__drops(const struct replica *self, const struct raft_message *message) {
    bool stores = message->type == RAFT_APPEND_REQUEST && message->entry_count > 0;
    if (self->table->room < REPLICA_ROOM_NONE || !stores || must_store(self, message)) {
        return false;
    }
    MARK("replica.room.append_dropped");
    return true;
}

bool replica__drops_snapshot(const struct replica_table *table) {
    if (table->room == REPLICA_ROOM_ENOUGH) { return false; }
    MARK("replica.room.snapshot_dropped");
    return true;
}
