// SPDX-License-Identifier: Apache-2.0
// node_recover.h - plans the recovery of a shard whose majority is lost, below cluster version 12.
// Invariants: a plan changes nothing; it is refused unless every member has answered or is gone, no
//             node hears a gone one, and the living cannot elect a leader; the same remains give
//             the same token.
// Ownership:  the call is the caller's, and lives until `done`.
// Thread:     confined to the shard loop.
// See:        docs/how-to/disaster-recovery.md "Recover a shard"; tests/sim/fleet_test.c
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/node_core.h"

// The first ABSORB in a log that the node cannot apply, because it lacks the ceded right shard.
struct node_blocked_absorb {
    struct shard_id right;  // 0 = there is none
    uint64_t term;
    uint64_t index;
};

// What one node holds of the shard.
struct node_remains {
    struct node_id node;
    struct node_id hears;  // one of the gone nodes; 0 = none
    bool absorbed;         // its left replica has absorbed the shard
    bool absorb_logged;    // or has yet to apply that entry
    uint64_t incarnation;  // 0 = it has no replica, and the rest is zero
    enum raft_health health;
    bool leads;
    uint64_t last_term;
    uint64_t last_index;
    uint64_t commit;
    uint64_t epoch;  // of its range, after the changes in its log that the catalogue shows
    bool cedes;      // it has a CEDE, applied or not
    struct node_blocked_absorb blocked;
    struct raft_membership members;
};

struct node_recover_call {
    // In: shard and gone. With OK the rest is filled in, but for since, by and reason.
    struct catalog_recover order;
    // OK, NOT_FOUND, or FAILED_PRECONDITION with the cause. It may be called at once.
    void (*done)(struct node_recover_call *self, enum status status, const char *text);
    uint64_t token;
    uint32_t count;
    struct node_remains remains[CATALOG_NODES_MAX];  // of the nodes that have answered
    // private
    struct node_core *core;
    struct node_recover_call *next;
    struct timer timer;
    uint64_t id;
    uint64_t asked_version;  // of the catalog, before any node answered
    uint32_t rounds;
};
void node_core_plan_recovery(struct node_core *self, struct node_recover_call *call);
