// SPDX-License-Identifier: Apache-2.0
// replica_events.c - the lines that say which node led which shard in which term, and why that
// changed (docs/reference/logs.md). Each event is logged at one place.
//
// A campaign is one event however often its pre-vote is repeated, so a node that is cut off does
// not fill its log. Only the leader logs membership changes, once they commit, so there is no line
// for a change that a later leader truncates. A leader that does not know whether its predecessor
// committed a change logs it again.

#include "dataplane/replica/replica_events.h"

#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_internal.h"

#include <stdio.h>

enum { NODES_TEXT_SIZE = RAFT_MEMBERS_MAX * sizeof("4294967295,") };

const char *replica_election_name(enum replica_election result) {
    static const char *const names[REPLICA_ELECTION_COUNT] = {
        [REPLICA_ELECTION_WON] = "won",
        [REPLICA_ELECTION_LOST] = "lost",
        [REPLICA_ELECTION_TIMED_OUT] = "timed_out",
    };
    ASSERT((unsigned)result < REPLICA_ELECTION_COUNT);
    return names[result];
}

// The fields that all events here begin with.
#define LOG_SHARD(self, term, reason)                                                            \
    LOG_U64("shard", (self)->descriptor.id.v), LOG_U64("term", term), LOG_STR("reason", reason), \
        LOG_U64("node", (self)->table->config.self.v)

static void election_started(struct replica *self, enum raft_role role, uint64_t term) {
    const struct raft_reasons *reasons = raft_reasons(self->raft);
    self->events.term = role == RAFT_PRECANDIDATE ? term + 1 : term;
    LOG_INFO("raft.election.started",
             LOG_SHARD(self, self->events.term, raft_reason_name(reasons->campaign)),
             LOG_U64("previous", reasons->previous.v));
}

static void election_ended(const struct replica *self, enum replica_election result) {
    metrics_count(METRIC_raft_elections_total, replica_election_name(result));
    LOG_DEBUG("raft.election.ended",
              LOG_SHARD(self, self->events.term, replica_election_name(result)));
}

// Returns 0 for the catalog.
static uint32_t keyspace_of(const struct replica *self) {
    const struct slice start = bytes_slice(self->descriptor.start);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(start) : 0;
}

static void leader_won(struct replica *self, uint64_t term) {
    const struct raft_reasons *reasons = raft_reasons(self->raft);
    uint64_t index = 0;
    const struct raft_membership *members = raft_members_committed(self->raft, &index);
    self->events = (struct replica_events){.term = term,
                                           .led_term = term,
                                           .leave = RAFT_REASON_TRANSFER,
                                           .config_epoch = members->config_epoch,
                                           .joint = raft_membership_is_joint(members)};
    LOG_INFO("raft.leader.won", LOG_SHARD(self, term, raft_reason_name(reasons->campaign)),
             LOG_U64("previous", reasons->previous.v), LOG_U64("keyspace", keyspace_of(self)));
}

static void leader_lost(const struct replica *self, enum raft_reason reason,
                        struct node_id successor) {
    metrics_count(METRIC_raft_leader_changes_total, raft_reason_name(reason));
    LOG_INFO("raft.leader.lost", LOG_SHARD(self, self->events.led_term, raft_reason_name(reason)),
             LOG_U64("successor", successor.v));
}

void replica__tell_role(struct replica *self, enum raft_role role, uint64_t term) {
    const enum raft_role before = self->events.role;
    if (role == before) { return; }
    if (before == RAFT_LEADER) {
        // The core knows that it was asked to go, the replica knows why.
        const struct raft_reasons *reasons = raft_reasons(self->raft);
        const bool asked = reasons->end == RAFT_REASON_TRANSFER || reasons->end == RAFT_REASON_STOP;
        leader_lost(self, asked ? self->events.leave : reasons->end, reasons->successor);
    } else if (role == RAFT_LEADER) {
        election_ended(self, REPLICA_ELECTION_WON);
        leader_won(self, term);
    } else if (role == RAFT_FOLLOWER) {
        election_ended(self, REPLICA_ELECTION_LOST);
    } else if (before != RAFT_PRECANDIDATE) {
        if (before == RAFT_CANDIDATE) { election_ended(self, REPLICA_ELECTION_TIMED_OUT); }
        election_started(self, role, term);
    }
    self->events.role = role;
}

void replica__tell_removed(const struct replica *self) {
    if (self->events.role != RAFT_LEADER) { return; }
    leader_lost(self, RAFT_REASON_REMOVED, (struct node_id){0});
}

// Writes the nodes of that role as "1,2,4".
static const char *nodes_text(const struct raft_membership *members, enum raft_member_role role,
                              char out[NODES_TEXT_SIZE]) {
    size_t size = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->members[i].role != role) { continue; }
        size += (size_t)snprintf(out + size, NODES_TEXT_SIZE - size, "%s%u", size > 0 ? "," : "",
                                 members->members[i].node.v);
    }
    return out;
}

void replica__tell_members(struct replica *self) {
    struct replica_events *events = &self->events;
    // By the term: a leader that commits its own removal is a follower in the same step.
    if (events->led_term == 0 || events->led_term != raft_term(self->raft)) { return; }
    uint64_t index = 0;
    const struct raft_membership *members = raft_members_committed(self->raft, &index);
    if (members->config_epoch == events->config_epoch) { return; }
    const bool joint = raft_membership_is_joint(members);
    const char *settled = events->joint ? "voters" : "learners";
    char voters[NODES_TEXT_SIZE];
    char learners[NODES_TEXT_SIZE];
    char leaving[NODES_TEXT_SIZE];
    LOG_INFO("members.changed", LOG_SHARD(self, events->led_term, joint ? "joint" : settled),
             LOG_U64("config_epoch", members->config_epoch),
             LOG_STR("voters", nodes_text(members, RAFT_VOTER, voters)),
             LOG_STR("learners", nodes_text(members, RAFT_LEARNER, learners)),
             LOG_STR("leaving", nodes_text(members, RAFT_LEAVING, leaving)));
    events->config_epoch = members->config_epoch;
    events->joint = joint;
}

const struct raft_core *replica_raft(const struct replica *self) {
    return self->raft;
}
