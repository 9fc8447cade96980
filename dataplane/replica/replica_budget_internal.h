// SPDX-License-Identifier: Apache-2.0
// replica_budget_internal.h - what each replica is charged, and the totals of the node.
// Invariants: each total is the sum of the charges. A replica is in `cached` if it caches anything.
// Ownership:  embedded in the replica and the table.
// Thread:     confined to the shard loop.
// See:        dataplane/replica/replica_budget.h
#pragma once

#include "dataplane/raft/raft_usage.h"
#include "dataplane/replica/replica.h"

struct replica_charge {
    struct raft_usage usage;
    struct node_id source;  // the leader that is charged for the unsynced entries
    struct replica *cached_prev, *cached_next;
    struct replica *waiting_prev, *waiting_next;
    struct raft_message *dropped;  // stands in for the last append that exceeded the budget; owned
    bool log_full;                 // it awaits a snapshot, and its log is over the budget
};

struct replica_totals {
    uint64_t cache_size;
    uint64_t proposals_size;
    uint64_t unsynced_size;
    uint64_t own_unsynced_size;
    uint64_t log_size;
    struct replica *cached;   // least recently written first
    struct replica *waiting;  // leaders whose proposals wait for a sync, in order of arrival
    bool has_dropped;         // some replica may have to report a dropped append
    bool has_synced;          // since the last turn
};

// replica_budget.c
// Updates the totals after the replica's Raft core has changed.
void replica__charge(struct replica *self);
void replica__budget_leave(struct replica *self);
// Cancels the charges to a peer, which is about to be removed.
void replica__budget_forget_peer(struct replica_table *table, struct node_id node);
bool replica__may_propose(const struct replica *self, const struct replica_proposal *proposal);
// Returns false for an append that must be dropped. Its leader sends it again.
bool replica__accepts(struct replica *self, const struct raft_message *message);
// Passes as many gathered entries to Raft as the budget allows, and queues for the rest.
void replica__flush_admitted(struct replica *self);
void replica__serve_waiting(struct replica_table *table);
void replica__evict(struct replica_table *table);
void replica__budget_check(const struct replica_table *table);

// replica_log_budget.c
// Marks the logs that must stop growing. Returns whether a flush would let others be truncated.
bool replica__review_logs(struct replica_table *table);
// Call only after a successful flush.
void replica__fit_logs(struct replica_table *table);
bool replica__log_refuses(const struct replica *self, const struct raft_message *append);
