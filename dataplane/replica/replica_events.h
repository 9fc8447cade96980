// SPDX-License-Identifier: Apache-2.0
// replica_events.h - log events for changes of a replica's role and membership.
// Invariants: this state is only diagnostic; each leadership is logged once as won, and at most
//             once as lost.
// Ownership:  a part of the replica.
// Thread:     the shard loop.
// See:        docs/reference/logs.md; tests/unit/dataplane/replica/replica_events_test.c;
//             tests/sim/recording.h
#pragma once

#include "dataplane/raft/raft.h"
#include "dataplane/raft/raft_reason.h"

// How a campaign ended.
enum replica_election {
    REPLICA_ELECTION_WON,
    REPLICA_ELECTION_LOST,       // a majority refused, or the replica gave way to another
    REPLICA_ELECTION_TIMED_OUT,  // the votes did not come in time; the next campaign begins
    REPLICA_ELECTION_COUNT
};

const char *replica_election_name(enum replica_election result);

struct replica_events {
    enum raft_role role;
    enum raft_reason leave;  // why the replica last asked its core to hand over or to step down
    uint64_t term;           // of the latest campaign
    uint64_t led_term;       // of the latest leadership; 0 = none in this boot
    uint64_t config_epoch;   // leader: of the committed members
    bool joint;              // and whether those are joint
    bool knew_leader;
    uint64_t vacant_ns;  // see replica_vacant_ns
};

struct replica;
// Takes RAFT_ACTION_ROLE.
void replica__tell_role(struct replica *self, enum raft_role role, uint64_t term);
// Takes RAFT_ACTION_MEMBERSHIP.
void replica__tell_members(struct replica *self);
// Ends the leadership of a replica that is about to be deleted.
void replica__tell_removed(const struct replica *self);

// --- Inspection ---
// Read-only access to a replica's Raft state, for observers.
// Invariants: unlike replica_frontiers, it reads no clock, so it cannot change a simulation.
// Ownership:  the replica owns the result.

struct raft_core;

const struct raft_core *replica_raft(const struct replica *self);
