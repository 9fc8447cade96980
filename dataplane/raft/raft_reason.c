// SPDX-License-Identifier: Apache-2.0
//
// Design note. A campaign begins with a timeout whatever its cause, so the cause is noted when it
// happens and stays until a leader is followed again: a second round after a split vote still says
// that the leader fell silent.
#include "dataplane/raft/raft_reason.h"

#include "dataplane/raft/raft_internal.h"

const char *raft_reason_name(enum raft_reason reason) {
    static const char *const names[RAFT_REASON_COUNT] = {
        [RAFT_REASON_NO_LEADER] = "no_leader",
        [RAFT_REASON_NEW_SHARD] = "new_shard",
        [RAFT_REASON_LEADER_SILENT] = "leader_silent",
        [RAFT_REASON_LEADER_RESIGNED] = "leader_resigned",
        [RAFT_REASON_TRANSFER] = "transfer",
        [RAFT_REASON_LEASE] = "lease",
        [RAFT_REASON_HIGHER_TERM] = "higher_term",
        [RAFT_REASON_REMOVED] = "removed",
        [RAFT_REASON_STATE_LOST] = "state_lost",
        [RAFT_REASON_STOP] = "stop",
        [RAFT_REASON_DISK] = "disk",
        [RAFT_REASON_CLOCK] = "clock",
    };
    ASSERT((unsigned)reason < RAFT_REASON_COUNT);
    return names[reason];
}

const struct raft_reasons *raft_reasons(const struct raft_core *core) {
    return &core->reasons;
}

void raft__reasons_follow(struct raft_core *core, uint64_t term, struct node_id leader) {
    struct raft_reasons *reasons = &core->reasons;
    if (core->role == RAFT_LEADER) {
        if (term > core->term) {
            reasons->end = core->transfer.told ? RAFT_REASON_TRANSFER : RAFT_REASON_HIGHER_TERM;
        }
        reasons->successor = core->transfer.told ? core->transfer.target : (struct node_id){0};
        reasons->previous = core->config.self;
        reasons->campaign = RAFT_REASON_NO_LEADER;
    }
    if (leader.v != 0) {
        reasons->previous = leader;
        reasons->campaign = RAFT_REASON_NO_LEADER;
    }
}

void raft__reasons_campaign(struct raft_core *core) {
    ASSERT(core->role != RAFT_LEADER);
    if (core->term == 0) { core->reasons.campaign = RAFT_REASON_NEW_SHARD; }
    if (core->leader.v != 0) { core->reasons.campaign = RAFT_REASON_LEADER_SILENT; }
}

void raft__step_aside(struct raft_core *core, enum raft_reason reason) {
    ASSERT(core->role != RAFT_FOLLOWER);
    if (core->role == RAFT_LEADER) { core->reasons.end = reason; }
    raft__become_follower(core, core->term, (struct node_id){0});
}
