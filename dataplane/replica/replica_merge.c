// SPDX-License-Identifier: Apache-2.0
// Proposes the entries of a merge, and tracks whether a shard has ceded.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_split_internal.h"

bool replica_is_ceded(const struct replica *self) {
    return self->ceded && !self->hollow;
}

void replica__follow_ceded(struct replica *self) {
    const struct state_machine *machine = self->machine;
    const struct replica_table_config *config = &self->table->config;
    self->ceded = !self->hollow && machine->ceded != NULL &&
                  machine->ceded(machine->ctx, self->descriptor.id);
    if (!self->ceded) { return; }
    LOG_INFO("replica.ceded", LOG_U64("shard", self->descriptor.id.v));
    self->renew_wanted =
        true;  // the empty entry carries the commit index to the left leader's node
    replica__mark_dirty(self);
    if (config->ceded != NULL) { config->ceded(config->ctx, self->descriptor.id); }
}

bool replica_has_merge_ahead(const struct replica *self) {
    return self->applied < self->merge_bound;
}

// A bound that is too high costs a snapshot, which a full disk installs in place, but no stall. An
// incomplete replica still acknowledges entries, so the one at the bound is applied or truncated.
bool replica__may_lack_union(const struct replica *self) {
    return !self->hollow && raft_membership_is_joint(raft_members(self->raft)) &&
           replica_has_merge_ahead(self) && !MUTANT(UNION_ASSUMED);
}

static bool has_settled_members(const struct replica *self) {
    const struct raft_membership *members = raft_members(self->raft);
    return !raft_membership_is_joint(members) &&
           members->config_epoch == replica_members_committed(self)->config_epoch;
}

static bool has_no_other_voters(const struct replica *self, const struct replica *other) {
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *same =
            raft_membership_find(raft_members(other->raft), members->members[i].node);
        if (members->members[i].role == RAFT_VOTER && (same == NULL || same->role != RAFT_VOTER)) {
            return false;
        }
    }
    return has_settled_members(self);
}

bool replica_has_voters_of(const struct replica *self, const struct replica *other) {
    return (has_no_other_voters(self, other) && has_no_other_voters(other, self)) ||
           MUTANT(MERGE_ANY_VOTERS);
}

static bool has_copy_on(const void *ctx, struct node_id node) {
    const struct replica *self = ctx;
    const struct raft_member *member = raft_membership_find(raft_members(self->raft), node);
    if (member == NULL || member->role != RAFT_VOTER) { return false; }
    if (node_id_equal(node, self->table->config.self)) {
        struct replica_frontiers own;
        replica_frontiers(self, &own);
        return own.durable >= self->applied;
    }
    return raft_match_index(self->raft, node) >= self->applied &&
           raft_copy_of(self->raft, node) != RAFT_COPY_GONE;
}

bool replica_is_on_quorum_of(const struct replica *right, const struct replica *left) {
    return raft_is_leader(right->raft) && has_settled_members(right) && has_settled_members(left) &&
           replica_members_majority(raft_members(left->raft), has_copy_on, right);
}

static enum status propose(struct replica *self, struct slice payload,
                           struct replica_proposal *proposal) {
    proposal->payload = payload;
    proposal->shard_epoch = self->descriptor.epoch;
    const enum status st = replica_propose(self, proposal);
    proposal->payload = SLICE_EMPTY;
    if (st == STATUS_OK) { replica__pause_until(self, proposal); }
    return st;
}

enum status replica_propose_cede(struct replica *self, struct hlc_ts left_gc,
                                 struct replica_proposal *proposal) {
    uint8_t payload[SHARD_MERGE_ENTRY_SIZE_MAX];
    const enum status st = propose(self, shard_cede_encode(left_gc, payload), proposal);
    if (MUTANT(CEDE_SERVES)) { self->split_proposed = 0; }
    return st;
}

enum status replica_propose_absorb(struct replica *self, const struct replica *right,
                                   struct hlc_ts ceded, struct hlc_ts gc,
                                   struct replica_proposal *proposal) {
    ASSERT(replica_is_ceded(right));
    if (!hlc_before(gc, replica__min_in_flight(self))) { return STATUS_UNAVAILABLE; }
    // After a restart, this node's clock may be below what its store holds.
    if (!MUTANT(ABSORB_CLOCK)) { hlc_adopt(self->table->config.hlc, ceded); }
    const struct shard_absorb absorb = {right->descriptor.id, right->applied,
                                        replica__term_at(right, right->applied)};
    uint8_t payload[SHARD_MERGE_ENTRY_SIZE_MAX];
    proposal->in_reserve = true;
    return propose(self, shard_absorb_encode(&absorb, payload), proposal);
}
