// SPDX-License-Identifier: Apache-2.0
// Raft has no step for this. The replica is closed, its log gets the entry that a leader would have
// written, and it opens as after a restart. One log write holds all of it, so a crash leaves the
// replica as it was or alone.
#include "dataplane/replica/replica_recover.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "dataplane/replica/replica_split_internal.h"

enum { MEMBERSHIP_SIZE_MAX = 256 };

uint64_t replica_last_term(const struct replica *self) {
    return raft_last_term(self->raft);
}

static struct hlc_ts ceiling_of(const struct replica *self) {
    return hlc_larger(hlc_larger(self->ceiling_log, self->timestamp_log), self->closed);
}

// `entry` is a template for the first one. Commands get the timestamps just above its ceiling.
static void submit(struct replica_table *self, struct shard_id shard,
                   const struct replica_takeover *takeover, struct log_entry entry,
                   struct log_write write) {
    const uint64_t epoch = takeover->epoch;
    const struct raft_membership members = {
        epoch, 1, {{.node = self->config.self, .incarnation = epoch, .role = RAFT_VOTER}}};
    struct log_entry *entries = mem_alloc_array(takeover->command_count + 1, sizeof(*entries));
    struct buf encoded;
    buf_init(&encoded, MEMBERSHIP_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    raft_membership_encode(&w, &members);
    ASSERT(w.status == STATUS_OK);
    entry.kind = LOG_ENTRY_CONFIG;
    entry.payload = buf_slice(&encoded);
    entries[0] = entry;
    for (uint32_t i = 0; i < takeover->command_count; i++) {
        entry.index++;
        entry.kind = LOG_ENTRY_COMMAND;
        entry.timestamp.v = ++entry.ceiling.v;
        entry.shard_epoch = takeover->commands[i].shard_epoch;
        entry.payload = takeover->commands[i].payload;
        entries[i + 1] = entry;
    }
    write.shard = shard;
    write.sequence = ++self->sequence_high;
    write.entries = entries;
    write.entry_count = takeover->command_count + 1;
    for (uint32_t i = 0; i < write.entry_count; i++) {
        log_entry_seal(&entries[i]);
    }
    self->config.log->submit(self->config.log->ctx, &write, 1);
    LOG_WARN("replica.goes_alone", LOG_U64("shard", shard.v), LOG_U64("last", entries[0].index - 1),
             LOG_U64("config_epoch", epoch));
    for (uint32_t i = 0; i < write.entry_count; i++) {
        log_entry_unref(&entries[i]);
    }
    mem_free(entries);
    buf_deinit(&encoded);
}

enum status replica_table_go_alone(struct replica_table *self,
                                   const struct shard_descriptor *descriptor,
                                   const struct replica_takeover *takeover) {
    struct replica *replica = replica_table_find(self, descriptor->id);
    ASSERT(replica != NULL && !replica->hollow);
    ASSERT(takeover->epoch >= replica->incarnation);
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    if (f.snapshot_in || !replica__may_go(replica)) { return STATUS_UNAVAILABLE; }
    const uint64_t from = takeover->discards_from;
    const uint64_t last = from != 0 ? max_u64(from - 1, replica->applied) : f.last;
    const struct log_entry entry = {.index = last + 1,
                                    .term = raft_term(replica->raft) + SHARD_RECOVERY_LEAP,
                                    .shard_epoch = replica->descriptor.epoch,
                                    .closed = replica->closed,
                                    .ceiling = ceiling_of(replica)};
    const struct log_hard_state hard = {entry.term, .commit = min_u64(f.commit, last),
                                        .incarnation = takeover->epoch};
    replica__close(replica);
    submit(self, descriptor->id, takeover, entry,
           (struct log_write){.truncate_from = last < f.last ? last + 1 : 0, .hard_state = &hard});
    return replica_table_open_as(self, descriptor, takeover->epoch, false);
}

enum status replica_table_begin_alone(struct replica_table *self,
                                      const struct shard_descriptor *descriptor,
                                      const struct replica_takeover *takeover) {
    ASSERT(replica_table_find(self, descriptor->id) == NULL);
    // Terms leap like epochs, so twice the epoch is beyond those of the former members.
    const struct log_entry entry = {.index = 1,
                                    .term = 2 * takeover->epoch,
                                    .shard_epoch = descriptor->epoch,
                                    .ceiling = self->config.hlc->last};
    const struct log_hard_state hard = {entry.term, .incarnation = takeover->epoch};
    submit(self, descriptor->id, takeover, entry, (struct log_write){.hard_state = &hard});
    return replica_table_open_as(self, descriptor, takeover->epoch, false);
}

bool replica_force_commit(struct replica *self, uint64_t index, uint64_t term) {
    if (self->applied >= index) { return true; }
    struct raft_event event = {.type = RAFT_EVENT_COMMITTED,
                               .u.committed = {.index = index, .term = term}};
    (void)!replica__step(self, &event);
    replica__mark_dirty(self);
    return false;
}

// The recovery remains pending until a flush.
static enum status open_successor(struct replica_table *self, struct shard_id donor,
                                  const struct log_entry *entry,
                                  const struct shard_descriptor *to) {
    const struct node_id node = self->config.self;
    ASSERT(replica_table_find(self, to->id) == NULL);
    replica__split_off(self, donor, entry,
                       &(struct shard_split){to->id, bytes_slice(to->start), node, 1,
                                             .members = {{node, SHARD_VOTER}}});
    struct replica *successor = replica_table_find(self, to->id);
    if (successor == NULL) { return STATUS_CORRUPT; }
    successor->split_unflushed = successor->applied;
    return STATUS_OK;
}

// The log stays until a flush, since a crash gives the state back to this replica.
static void leave_state(struct replica *self) {
    self->split_unflushed = self->applied + 1;
    replica__fence(self);
}

// The donor's log gets no entry, because its shard continues on other nodes.
enum status replica_donate(struct replica *self, const struct shard_descriptor *to) {
    ASSERT(!self->hollow);
    struct replica_frontiers f;
    replica_frontiers(self, &f);
    if (f.snapshot_in || !replica__may_go(self) || self->applied != f.applied) {
        return STATUS_UNAVAILABLE;
    }
    // It depends only on the log, so a repeat after a crash stays below the new shard's entries.
    const struct hlc_ts now = {hlc_larger(self->ceiling_log, self->timestamp_log).v + 1};
    const struct log_entry entry = {
        .timestamp = now, .closed = self->closed, .ceiling = hlc_larger(now, ceiling_of(self))};
    replica__digest_forget(self);
    const enum status st = open_successor(self->table, self->descriptor.id, &entry, to);
    leave_state(self);
    return st;
}

enum status replica_table_revive(struct replica_table *self, struct shard_id remnant,
                                 struct hlc_ts latest, struct hlc_ts complete,
                                 const struct shard_descriptor *to) {
    const struct hlc_ts now = {latest.v + 1};
    return open_successor(self, remnant,
                          &(struct log_entry){.timestamp = now, .closed = complete, .ceiling = now},
                          to);
}

enum status replica_set_aside(struct replica *self) {
    ASSERT(!self->hollow);
    replica_infer_commit(self);
    if (!replica__may_go(self)) { return STATUS_UNAVAILABLE; }
    replica__snapshots_abort(self);
    replica__snapshots_forget(self);
    replica__digest_forget(self);
    self->machine->set_aside(self->machine->ctx, self->descriptor.id);
    leave_state(self);
    return STATUS_OK;
}

bool replica_release_keys(struct replica *self, const struct shard_descriptor *current) {
    if (replica_has_copy(self) || self->applied > 0 || replica__incoming_of(self) != NULL) {
        return false;
    }
    self->machine->set_aside(self->machine->ctx, self->descriptor.id);
    replica__fence(self);
    bytes_unref(self->descriptor.end);
    self->descriptor.end = bytes_ref(current->end);
    self->descriptor.epoch = current->epoch;
    return true;
}

void replica_table_close(struct replica_table *self, struct shard_id shard) {
    replica__close(replica_table_find(self, shard));
}

bool replica_has_copy(const struct replica *self) {
    // A replica that waits at an ABSORB may claim to need a snapshot, but keeps its state.
    return (replica_health(self) == RAFT_WHOLE && replica_last_term(self) > 0) ||
           self->absorbing.entry.right.v != 0;
}

// A leader closes only timestamps below all that it has yet to apply, and each entry carries the
// closed timestamp of its leader, whose log this one equals up to that entry.
void replica_infer_commit(struct replica *self) {
    if (self->hollow) { return; }
    struct hlc_ts closed = HLC_ZERO;
    struct raft_event event = {.type = RAFT_EVENT_COMMITTED};
    for (uint64_t index = raft_last_index(self->raft); index > raft_commit_index(self->raft);
         index--) {
        struct log_entry entry = {0};
        if (replica__read_entry(self, index, &entry) != STATUS_OK) { return; }
        const bool applied = entry.timestamp.v != 0 && !hlc_before(closed, entry.timestamp);
        closed = hlc_larger(closed, entry.closed);
        event.u.committed.index = index;
        event.u.committed.term = entry.term;
        log_entry_unref(&entry);
        if (applied) {
            (void)!replica__step(self, &event);
            replica__mark_dirty(self);
            return;
        }
    }
}
