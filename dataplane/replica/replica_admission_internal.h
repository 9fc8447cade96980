// SPDX-License-Identifier: Apache-2.0
// replica_admission_internal.h - the state of admission control in replicas and their table.
// Thread:     the shard loop.
// See:        dataplane/replica/replica_budget.h; dataplane/replica/replica_debt.h
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/raft/raft_usage.h"
#include "dataplane/replica/replica.h"
#include "dataplane/replica/replica_debt.h"

// --- Byte budgets ---
// What each replica is charged, and the totals of the node.
// Invariants: each total is the sum of the charges. A replica is in `cached` if it caches anything.
// Ownership:  embedded in the replica and the table.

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
// Passes gathered entries to Raft as their turn and the budget allow, and queues for the rest.
void replica__flush_admitted(struct replica *self);
void replica__serve_waiting(struct replica_table *table);
void replica__evict(struct replica_table *table);
void replica__budget_check(const struct replica_table *table);
// Returns whether replica__serve_waiting has work that no sync will prompt.
bool replica__waiting_is_due(const struct replica_table *table);

// replica_log_budget.c
// Marks the logs that must stop growing. Returns whether a flush would let others be truncated.
bool replica__review_logs(struct replica_table *table);
// Call only after a successful flush.
void replica__fit_logs(struct replica_table *table);
bool replica__log_refuses(const struct replica *self, const struct raft_message *append);

// --- Fair sharing ---
// Which keyspaces compete, and what each has spent of the current round.
// Invariants: as in replica_turns.h.
// Ownership:  a part of the table.

enum { REPLICA_TENANTS = 256 };

// Keyspaces whose serial numbers collide share a turn.
struct replica_tenant {
    uint64_t round;
    uint64_t spent[2];        // in that round, by smaller commits and by bulk commits
    uint64_t small_until_ns;  // until then, it has reads or smaller commits in the foreground
};

struct replica_turns {
    uint64_t quantum;
    uint64_t round;
    uint32_t latest;           // serial number of the keyspace that was active last
    uint64_t latest_until_ns;  // it competes until then
    uint64_t others_until_ns;  // and some other keyspace until then
    uint64_t busy_ns;          // of the loop, that no pause of a bulk job accounts for yet
    uint64_t paused_until_ns;  // the end of the latest pause
    struct replica_tenant tenants[REPLICA_TENANTS];
};

// replica_turns.c
void replica__note_active(struct replica *self);
// Admits a proposal that was just gathered, or leaves it for a later round.
void replica__ask_turn(struct replica *self, struct replica_proposal *proposal);
// Admits as many waiting proposals as the current round allows.
void replica__take_turn(struct replica *self);

// --- Lagging replicas ---
// replica_catchup.c

// Returns the shard's rate limit and the peer that it is for, or NULL while writes need not wait.
struct replica_rate_limit *replica__catchup_limit(struct replica *self, struct node_id *out_node);
// Returns whether a live peer follows the log, and has not proved too slow to wait for.
bool replica__can_catch_up(const struct replica *self, struct node_id node);
// Returns whether the log should be truncated past that peer, because a snapshot costs less.
bool replica__prefers_snapshot(const struct replica *self, struct node_id node);

// replica_log_budget.c
uint64_t replica__log_size_after(const struct replica *self, uint64_t index);
// Returns the size beyond which the node truncates its logs even past a peer that is catching up.
uint64_t replica__catchup_log_size(const struct replica_table *table);

// --- Compaction debt ---
// The table's view of the compaction backlog, and the checks that depend on it.
// Invariants: while a replica is held back, the table has a deadline.
// Ownership:  a part of the table.

struct replica_debt {
    struct replica_debt_config config;
    struct replica_throttle throttle;
    uint32_t own;
    bool stalled;
    bool backlogged;  // stalled by compactions, not just by a full write buffer
    bool disk_lags;
    bool resigned;      // for this stall
    bool held_back;     // a replica has committed entries that it was not allowed to apply
    bool contended;     // a turn has reached its limit during this backlog
    uint32_t position;  // in the table, of the replica that was woken last
    uint64_t stalled_ns;
    uint64_t poll_ns;
    uint64_t report_ns;
    uint64_t calm_ns;        // when the log says that writes are free again; 0 = it has
    uint64_t lag_ns;         // when a write was last refused for a lagging replica; 0 = never
    uint64_t unseen_size;    // applied since the last poll
    uint64_t turn_size;      // and in this turn
    uint64_t total_size;     // and since the start
    uint64_t followed_size;  // applied by followers, not yet counted by the throttle
    char text[128];
};

// False sets the proposal's time to try again.
bool replica__admits(struct replica *self, struct replica_proposal *proposal);
// Returns whether that node has recently reported throttling or slow syncs.
bool replica__is_burdened(struct replica_table *table, struct node_id node);
// Ask before each entry. After false, the replica is marked dirty once it may continue.
bool replica__may_apply(struct replica *self);
void replica__note_applied(struct replica *self, uint64_t size, uint64_t merged_size);
// At the start of a turn.
void replica__debt_turn(struct replica_table *table);
uint64_t replica__debt_deadline(const struct replica_table *table);
enum status replica__on_debt(struct replica_table *table, struct node_id from,
                             struct codec_reader *r);
