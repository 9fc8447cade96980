// SPDX-License-Identifier: Apache-2.0
// replica_resign.c - a node gives its leaderships away: to a replica that can take over at once, or
// to whoever wins the election.
//
// A transfer costs clients a round trip, a step down an election timeout. So each shard is offered
// to a voter that has everything; where there is none, or it does not take over in time, the leader
// steps down, and the list of leaderships tells its followers so that none of them waits for
// support to lapse. A shard with a single voter stays where it is: nobody else could lead it.
//
// Disks are often slow together: under one import, or on one storage system. A change of leaders
// would then only add syncs, so a slow disk hands nothing to a node that is burdened too.

#include "dataplane/replica/replica_resign.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/raft/raft_patience.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/shard/shard_home.h"

bool replica_has_other_voter(const struct replica *self) {
    const struct raft_membership *members = raft_members(self->raft);
    bool other = false;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->members[i].role != RAFT_VOTER) { continue; }
        other |= !node_id_equal(members->members[i].node, self->table->config.self);
    }
    return other;
}

enum replica_fitness replica_table_fitness(const struct replica_table *table, struct node_id node) {
    const struct replica_table_config *config = &table->config;
    return config->fitness != NULL ? config->fitness(config->ctx, node) : REPLICA_FIT;
}

// Targets are drawn by the shard's number, so that one node does not get them all; hashed, since
// leaders of a keyspace were given out in turn by just that number.
static bool offer_up_to(struct replica *self, enum replica_fitness worst, enum raft_need need,
                        bool spares_burdened) {
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t at = (hash64_u64(self->descriptor.id.v) + i) % members->count;
        struct node_id node = members->members[at].node;
        if (node_id_equal(node, self->table->config.self) ||
            !raft_is_ready(self->raft, node, need) ||
            replica_table_fitness(self->table, node) > worst ||
            (spares_burdened && replica__is_burdened(self->table, node))) {
            continue;
        }
        struct raft_event event = {.type = RAFT_EVENT_TRANSFER};
        event.u.target = node;
        if (replica__step(self, &event) == STATUS_OK) { return true; }
    }
    return false;
}

// An unfit voter is the last resort, of a leader that cannot stay.
static bool offer(struct replica *self, enum raft_need need, bool spares_burdened) {
    return offer_up_to(self, REPLICA_FIT, need, spares_burdened) ||
           (!spares_burdened && offer_up_to(self, REPLICA_IMPAIRED, need, false));
}

static bool has_burdened_voter(const struct replica *self) {
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        if (member->role != RAFT_VOTER || node_id_equal(member->node, self->table->config.self)) {
            continue;
        }
        if (replica__is_burdened(self->table, member->node) ||
            replica_table_fitness(self->table, member->node) != REPLICA_FIT) {
            return true;
        }
    }
    return false;
}

static void step_down(struct replica *self) {
    struct raft_event event = {.type = RAFT_EVENT_STEP_DOWN};
    enum status st = replica__step(self, &event);
    ASSERT(st == STATUS_OK);
}

static bool can_leave(const struct replica *self) {
    return raft_is_leader(self->raft) && replica_has_other_voter(self);
}

static bool is_campaigning(const struct replica *self) {
    return raft_role(self->raft) == RAFT_PRECANDIDATE || raft_role(self->raft) == RAFT_CANDIDATE;
}

void replica_table_set_sick(struct replica_table *self, bool sick) {
    self->disk_sick = sick;
    self->sick = sick || self->debt.resigned;
    self->config.support->withhold = self->sick;
}

void replica_table_resign(struct replica_table *self, bool sick) {
    // Leaving for another reason heals nobody.
    if (sick) { replica_table_set_sick(self, true); }
    replica__resign_all(self, sick);
}

void replica__resign_all(struct replica_table *self, bool sick) {
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        // A campaign that is under way would win later, and nothing would end that leadership.
        if (sick && is_campaigning(replica) && replica_has_other_voter(replica)) {
            step_down(replica);
        }
        if (!can_leave(replica)) { continue; }
        replica->events.leave = sick ? RAFT_REASON_DISK : RAFT_REASON_STOP;
        // Whoever has everything hears of it before the release, and wins without a rival.
        (void)offer(replica, RAFT_NEED_EVERY_ENTRY, false);
        step_down(replica);
    }
    self->resign_due_ns = 0;
    replica__share_releases(self);
}

bool replica_table_give_away(struct replica_table *self, enum raft_reason reason) {
    const bool spares = reason == RAFT_REASON_DISK;
    bool stays = false;
    uint64_t longest = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        if (!can_leave(replica)) { continue; }
        uint64_t patience = raft_transfer_ns(replica->raft);
        if (patience > longest) { longest = patience; }
        const bool offered = offer(replica, RAFT_NEED_PACE, spares);
        if (!offered && spares && has_burdened_voter(replica)) {
            MARK("replica.resign.others_are_burdened");
            stays = true;
            continue;
        }
        replica->events.leave = reason;
        replica->resign_term = raft_term(replica->raft);
        if (!offered) {
            MARK("replica.resign.nobody_is_ready");
            step_down(replica);
        }
    }
    // Not extended for slow syncs: a leader with the only slow disk should leave quickly.
    self->resign_due_ns = env_now(self->config.env) + longest;
    replica__share_releases(self);
    return stays;
}

// A transfer pauses writes, and a voter with a bad clock ignores it. A home commits without one.
static bool offer_again(struct replica *self) {
    if (shard_key_is_in_home(bytes_slice(self->descriptor.start))) {
        return offer_up_to(self, REPLICA_FIT, RAFT_NEED_EVERY_ENTRY, false);
    }
    return offer(self, RAFT_NEED_EVERY_ENTRY, false);
}

void replica_table_offer(struct replica_table *self, enum raft_reason reason) {
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        if (can_leave(replica) && offer_again(replica)) { replica->events.leave = reason; }
    }
}

void replica_note_unreadable(struct replica *self) {
    if (raft_is_leader(self->raft)) { self->unreadable_term = raft_term(self->raft); }
}

bool replica_take_unreadable(struct replica *self, uint64_t interval_ns) {
    if (!raft_is_leader(self->raft) || self->unreadable_term != raft_term(self->raft) ||
        replica__now(self) < self->unreadable_due_ns) {
        return false;
    }
    self->unreadable_due_ns = replica__now(self) + interval_ns;
    return true;
}

// Those that were offered and not taken.
void replica__resign_on_time(struct replica_table *self, uint64_t now_ns) {
    if (self->resign_due_ns == 0 || now_ns < self->resign_due_ns) { return; }
    self->resign_due_ns = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        bool same_term = replica->resign_term == raft_term(replica->raft);
        if (replica->resign_term == 0) { continue; }
        replica->resign_term = 0;
        if (!raft_is_leader(replica->raft) || !same_term) { continue; }
        MARK("replica.resign.offer_not_taken");
        step_down(replica);
    }
    replica__share_releases(self);
}
