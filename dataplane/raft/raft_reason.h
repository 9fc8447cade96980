// SPDX-License-Identifier: Apache-2.0
// raft_reason.h - why a replica campaigns, and why it leads no more.
// Invariants: reasons explain and decide nothing; their names are stable, for logs and metrics.
// Ownership:  plain values.
// Thread:     confined to the shard loop, like the core.
// See:        docs/reference/logs.md; tests/unit/dataplane/replica/replica_events_test.c
#pragma once

#include "dataplane/shard/shard.h"

enum raft_reason {
    // Of a campaign.
    RAFT_REASON_NO_LEADER,        // none was heard of since the start, or since the latest election
    RAFT_REASON_NEW_SHARD,        // the replica has seen no term yet
    RAFT_REASON_LEADER_SILENT,    // the leader's node went silent or restarted
    RAFT_REASON_LEADER_RESIGNED,  // the leader said that it leads no more
    // Of a campaign and of a leadership's end.
    RAFT_REASON_TRANSFER,
    // Of a leadership's end.
    RAFT_REASON_LEASE,        // no majority supported it or answered
    RAFT_REASON_HIGHER_TERM,  // another replica had a later term
    RAFT_REASON_REMOVED,      // it is to be no voter any more
    RAFT_REASON_STATE_LOST,   // its state machine was given up
    RAFT_REASON_STOP,         // RAFT_EVENT_STEP_DOWN
    // Only the driver knows these: why it asked for a transfer or a step down.
    RAFT_REASON_DISK,
    RAFT_REASON_CLOCK,
    RAFT_REASON_COUNT
};

const char *raft_reason_name(enum raft_reason reason);

// What the core remembers of its changes of role. Read it at RAFT_ACTION_ROLE.
struct raft_reasons {
    enum raft_reason campaign;  // of the campaign that runs, or that made this replica the leader
    enum raft_reason end;       // of the latest leadership that ended
    struct node_id previous;    // the latest leader that it followed, or itself; 0 = none this boot
    struct node_id successor;   // to which the leadership that ended was offered; 0 = to none
};

struct raft_core;
const struct raft_reasons *raft_reasons(const struct raft_core *core);
