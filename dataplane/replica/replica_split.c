// SPDX-License-Identifier: Apache-2.0
// A SPLIT at a replica: proposed, applied, and the right half opened.
//
// The right half stands at index 10 of a log that never had entries 1 to 10, as if a snapshot had
// come. So a member that lacks the data cannot replay its way up, and the opening of replicas needs
// no case of its own (replica_open.c).
//
// The state of the right half is durable only with the next flush. Until then the left half's log
// stands in for it: its commit index is written down, so a restart applies the SPLIT again, and the
// replica is not removed.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "dataplane/replica/replica_split_internal.h"

enum { MEMBERSHIP_SIZE_MAX = 4096 };

// A SPLIT that was applied in this turn.
struct replica_halves {
    struct replica_halves *next;
    struct shard_id left;
    struct shard_descriptor right;
    uint64_t incarnation;  // of the right half here; 0 = it does not live here
};

// --- Proposing ---

enum status replica_may_split(const struct replica *self, struct err *err) {
    const struct raft_membership *members = raft_members(self->raft);
    if (raft_membership_is_joint(members) ||
        members->config_epoch != replica_members_committed(self)->config_epoch) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "a membership change is in progress");
    }
    if (self->descriptor.epoch + 1 >= SHARD_SPLIT_EPOCH_MAX) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the shard has been split too many times");
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (members->members[i].role == RAFT_VOTER &&
            support_is_answering(self->table->config.support, node, replica__now(self)) &&
            !node_id_equal(node, self->table->config.self) &&
            !raft_is_ready(self->raft, node, RAFT_NEED_PACE)) {
            return err_set(err, STATUS_ABORTED_RETRY, "node %u is still catching up", node.v);
        }
    }
    return STATUS_OK;
}

// Whoever logs a SPLIT may lead after a restart, and commits nothing until a voter with state
// accepts that entry. It must then know enough commits to send that voter a snapshot.
static void keep_commit(struct replica *self) {
    (void)!replica__step(self, &(struct raft_event){.type = RAFT_EVENT_KEEP_COMMIT});
}

enum status replica_propose_split(struct replica *self, struct shard_id right, struct slice key,
                                  struct replica_proposal *proposal) {
    struct err err;
    struct shard_split split = {right, key, .first_leader = self->table->config.self};
    if (!raft_is_leader(self->raft)) { return STATUS_NOT_LEADER; }
    enum status st = replica_may_split(self, &err);
    if (st != STATUS_OK) { return st; }
    if (!shard_split_take_members(&split, &self->descriptor)) { return STATUS_FAILED_PRECONDITION; }
    keep_commit(self);
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, (size_t)2 * SHARD_KEY_SIZE_MAX);
    codec_writer_init(&w, &payload);
    shard_split_encode(&w, &split);
    proposal->payload = buf_slice(&payload);
    st = w.status == STATUS_OK ? replica_propose(self, proposal) : w.status;
    proposal->payload = SLICE_EMPTY;
    buf_deinit(&payload);
    if (st == STATUS_OK) { replica__pause_until(self, proposal); }
    return st;
}

void replica__pause_until(struct replica *self, const struct replica_proposal *proposal) {
    self->split_proposed = proposal->index;
    self->unadmitted = NULL;
}

// --- Accepting ---

static bool is_split(const struct replica *self, const struct log_entry *entry) {
    return entry->kind == LOG_ENTRY_COMMAND && shard_is_split(entry->payload) &&
           self->machine->split != NULL;
}

// A later leader may know of fewer commits than this node, so that its snapshot would be too old.
static bool can_wait_for_snapshot(const struct replica *self, const struct raft_message *append,
                                  const struct log_entry *entry) {
    if (entry->term == append->term) { return true; }
    struct shard_split split;
    if (shard_split_decode(entry->payload, &split) != STATUS_OK || MUTANT(OLD_SPLIT_ACCEPTED)) {
        return false;
    }
    const bool committed = entry->index <= raft_commit_index(self->raft) ||
                           replica_table_find(self->table, split.right) != NULL;
    return !committed && append->commit >= self->trim;
}

uint32_t replica__entries_to_accept(const struct replica *self, const struct raft_message *append) {
    for (uint32_t i = 0; i < append->entry_count; i++) {
        const struct log_entry *entry = &append->entries[i];
        if ((self->hollow || entry->shard_epoch > self->descriptor.epoch) &&
            is_split(self, entry) && entry->index > append->commit &&
            can_wait_for_snapshot(self, append, entry) && !MUTANT(SPLIT_WITHOUT_STATE)) {
            MARK("replica.split.not_accepted");
            return i;
        }
    }
    return append->entry_count;
}

void replica__entries_accepted(struct replica *self, const struct raft_message *append) {
    for (uint32_t i = 0; i < append->entry_count; i++) {
        if (is_split(self, &append->entries[i]) && raft_health_of(self->raft) != RAFT_DAMAGED) {
            keep_commit(self);
            return;
        }
    }
}

// --- Applying ---

void replica__follow_range(struct replica *self) {
    if (self->machine->range == NULL) { return; }
    const struct shard_range range = self->machine->range(self->machine->ctx, self->descriptor.id);
    if (range.epoch == 0 || range.epoch == self->descriptor.epoch) { return; }
    bytes_unref(self->descriptor.end);
    self->descriptor.end = bytes_copy(range.end);
    self->descriptor.epoch = range.epoch;
}

// Returns the incarnation under which the right half opens here. 0: this node is no member, or the
// half has had a life here without this entry, which a replay must not undo.
static uint64_t right_incarnation(const struct replica *self,
                                  const struct shard_descriptor *right) {
    const struct replica_table *table = self->table;
    const struct log_store *log = table->config.log;
    struct log_bounds bounds = {0};
    if (!shard_descriptor_has_node(right, table->config.self) ||
        replica_table_find(table, right->id) != NULL ||
        log->bounds(log->ctx, right->id, &bounds) != STATUS_OK || bounds.removed_incarnation != 0) {
        MARK("replica.split.right_erased");
        return 0;
    }
    return bounds.hard_state.incarnation > 1 ? bounds.hard_state.incarnation : 1;
}

// Writes the base of the right half into table->chunk. It begins with what the entry has closed,
// and writes above all that the left half has served.
static void encode_base(struct replica_table *table, const struct log_entry *entry,
                        const struct shard_descriptor *right) {
    struct raft_membership members;
    struct buf encoded;
    struct codec_writer w;
    replica_members_of(right, &members);
    buf_init(&encoded, MEMBERSHIP_SIZE_MAX);
    codec_writer_init(&w, &encoded);
    raft_membership_encode(&w, &members);
    ASSERT(w.status == STATUS_OK);
    struct replica_snapshot_header base = {.term = REPLICA_RIGHT_TERM,
                                           .index = REPLICA_RIGHT_INDEX,
                                           .index_term = REPLICA_RIGHT_TERM,
                                           .ceiling = entry->ceiling,
                                           .committed = entry->ceiling,
                                           .timestamp = entry->timestamp,
                                           .closed = entry->closed,
                                           .shard_epoch = right->epoch,
                                           .membership = buf_slice(&encoded)};
    if (MUTANT(CLOSED_OF_LEFT)) { base.closed = entry->ceiling; }
    if (MUTANT(CEILING_LOST)) {
        base.ceiling = base.committed = base.timestamp = base.closed = HLC_ZERO;
    }
    replica__base_encode(&table->chunk, &base);
    buf_deinit(&encoded);
}

bool replica__apply_split(struct replica *self, const struct log_entry *entry,
                          struct apply_result *out) {
    struct shard_split split;
    if (!is_split(self, entry) || shard_split_decode(entry->payload, &split) != STATUS_OK) {
        return false;
    }
    struct replica_table *table = self->table;
    struct replica_halves halves = {.left = self->descriptor.id};
    shard_split_describe(&split, self->descriptor.epoch + 1, bytes_slice(self->descriptor.end),
                         &halves.right);
    halves.incarnation = right_incarnation(self, &halves.right);
    struct state_split order = {entry, &split, .index = REPLICA_RIGHT_INDEX};
    if (halves.incarnation != 0) {
        encode_base(table, entry, &halves.right);
        order.base = buf_slice(&table->chunk);
    }
    replica__proofs_note(self, entry, split.right);
    self->machine->split(self->machine->ctx, self->descriptor.id, &order, out);
    if (out->status != STATUS_OK) {
        shard_descriptor_deinit(&halves.right);
        return true;
    }
    replica__follow_range(self);
    // The store and the descriptors agree: the halves are adjacent, and in the same epoch.
    ASSERT(self->descriptor.epoch == halves.right.epoch);
    ASSERT(slice_equal(bytes_slice(self->descriptor.end), bytes_slice(halves.right.start)));
    if (halves.incarnation != 0) { replica__proofs_inherit(self, halves.left, split.right); }
    self->split_unflushed = entry->index;
    struct replica_halves **link = &table->halves;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = mem_alloc(sizeof(**link));
    **link = halves;
    return true;
}

// --- After the turn's entries ---

static void open_right(struct replica_table *table, const struct replica_halves *halves) {
    const struct shard_descriptor *right = &halves->right;
    ASSERT(shard_descriptor_has_node(right, table->config.self));
    const enum status st = replica_table_open_as(table, right, halves->incarnation, false);
    struct replica *replica = replica_table_find(table, right->id);
    if (replica == NULL) {
        LOG_ERROR("replica.open.failed", LOG_U64("shard", right->id.v),
                  LOG_U64("incarnation", halves->incarnation), LOG_STATUS("status", st));
        return;
    }
    replica->events.vacant_ns = replica__now(replica);
    if (node_id_equal(right->leader, table->config.self) && !table->sick) {
        replica->campaign_ns = replica__now(replica);
        replica__reschedule(replica);
    }
}

void replica__split_off(struct replica_table *table, struct shard_id donor,
                        const struct log_entry *entry, const struct shard_split *split) {
    const struct state_machine *machine = table->config.machine_for(table->config.ctx, donor, NULL);
    const struct shard_range held = machine->range(machine->ctx, donor);
    struct replica_halves halves = {.incarnation = 1};
    struct apply_result result;
    shard_split_describe(split, held.epoch + 1, held.end, &halves.right);
    encode_base(table, entry, &halves.right);
    const struct state_split order = {entry, split, REPLICA_RIGHT_INDEX, buf_slice(&table->chunk),
                                      .donates = true};
    machine->split(machine->ctx, donor, &order, &result);
    ASSERT(result.status == STATUS_OK);
    open_right(table, &halves);
    shard_descriptor_deinit(&halves.right);
}

static void notify_left(struct replica *self) {
    struct raft_event event = {.type = RAFT_EVENT_KEEP_COMMIT};
    if (!MUTANT(SPLIT_NOT_REPLAYED)) { (void)!replica__step(self, &event); }
    // The entry notifies followers of the commit before the right half asks for their votes.
    replica__append_empty(self);
    replica__flush_gathered(self);
}

void replica__open_halves(struct replica_table *table) {
    while (table->halves != NULL) {
        struct replica_halves *halves = table->halves;
        table->halves = halves->next;
        LOG_INFO("replica.split", LOG_U64("shard", halves->left.v),
                 LOG_U64("right", halves->right.id.v), LOG_U64("epoch", halves->right.epoch));
        struct replica *left = replica_table_find(table, halves->left);
        ASSERT(left != NULL);
        notify_left(left);
        if (halves->incarnation != 0) { open_right(table, halves); }
        if (table->config.split != NULL) {
            table->config.split(table->config.ctx, &left->descriptor, &halves->right);
        }
        shard_descriptor_deinit(&halves->right);
        mem_free(halves);
    }
}

// Raft announces the commit index of its hard state with its first step, which a replica that was
// opened only to be removed has not taken.
static void announce_commit(struct replica *self) {
    const struct log_store *log = self->table->config.log;
    struct log_bounds bounds = {0};
    if (self->hollow || log->bounds(log->ctx, self->descriptor.id, &bounds) != STATUS_OK ||
        bounds.hard_state.commit <= raft_commit_index(self->raft)) {
        return;
    }
    (void)!replica__step(self, &(struct raft_event){.type = RAFT_EVENT_KEEP_COMMIT});
}

bool replica__may_go(struct replica *self) {
    struct replica_table *table = self->table;
    if (self->machine->split == NULL || MUTANT(MEMBERS_BEFORE_EPOCH)) { return true; }
    announce_commit(self);
    replica__proofs_recall(self);
    replica__apply(self, true);
    replica__tell_outcomes(table);
    replica__open_halves(table);
    const bool loads = !self->hollow && self->absorbing.index == 0 &&
                       self->applied < raft_commit_index(self->raft);
    if (self->deferred || loads) { return false; }  // a SPLIT may follow that entry
    // A SPLIT may follow the ABSORB.
    if (self->split_unflushed == 0 && (self->absorbing.index == 0 || self->absorbing.stuck)) {
        return true;
    }
    MARK("replica.split.removal_waits");
    table->removal_waits = true;
    return false;
}

// --- Snapshots of another epoch ---

bool replica__range_differs(const struct replica *self, uint64_t epoch) {
    const struct state_machine *machine = self->machine;
    return machine->range != NULL &&
           machine->range(machine->ctx, self->descriptor.id).epoch != epoch;
}

bool replica__must_replay(struct replica *self) {
    if (self->hollow || self->absorbing.stuck || MUTANT(SNAPSHOT_SKIPS_SPLIT)) { return false; }
    announce_commit(self);
    replica_infer_commit(self);  // for the remnant
    return self->applied < raft_commit_index(self->raft);
}

bool replica__has_place_for(const struct replica *self, const struct shard_range *range) {
    // A header of epoch 1 names no range. Its sender is about to apply a SPLIT.
    if (range->epoch <= 1 || range->epoch >= SHARD_SPLIT_EPOCH_MAX ||
        (range->end.size > 0 && slice_compare(range->end, range->start) <= 0)) {
        return false;
    }
    return MUTANT(SNAPSHOT_ANY) ||
           self->machine->is_free(self->machine->ctx, self->descriptor.id, range);
}
