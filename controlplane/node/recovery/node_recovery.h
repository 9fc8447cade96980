// SPDX-License-Identifier: Apache-2.0
// node_recovery.h - recovery from a lost quorum, a corrupt data store or a lost Raft log.
// Ownership:  arguments are borrowed for the call, unless a section says otherwise.
// Thread:     the shard loop, unless a section says otherwise.
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/host/node_host.h"
#include "storage/raftlog/raftlog.h"

// --- Inventory
// What a node holds of each shard, and would hold if it committed its whole log.
// Invariants: taking an inventory changes no data; its keys are never NULL.
// Ownership:  an inventory owns its copies and their keys, and begins zeroed.
// See:        docs/internals/protocols/recovery.md "Choosing the ranges"

enum node_copy_kind {
    NODE_COPY_COMPLETE,
    NODE_COPY_BLANK,    // a first member that has never received an entry
    NODE_COPY_EMPTY,    // it awaits a snapshot, but votes
    NODE_COPY_DAMAGED,  // it does not vote either
    NODE_COPY_REMOVED,  // a tombstone, for all incarnations up to this one
    NODE_COPY_ROUTE,    // no replica: the node routes by a range that its catalog lacks
    NODE_COPY_KIND_COUNT
};

struct node_copy {
    struct node_id node;
    struct shard_id shard;
    struct shard_id source;  // the replica whose log creates this one; otherwise `shard`
    enum node_copy_kind kind;
    struct bytes *start;
    struct bytes *applied_end;  // its range now
    uint64_t applied_epoch;     // 0 = it holds no keys yet
    struct bytes *end;          // its range at the end of its log
    uint64_t epoch;
    bool cedes;
    struct shard_id absorbs;  // by its last unapplied ABSORB; 0 = none
    uint64_t blocked_at;      // an ABSORB that it cannot apply, where its log ends; 0 = none
    bool leads;
    bool unsynced;  // it counts on writes that a crash would lose
    uint64_t incarnation;
    uint64_t last_term;
    uint64_t last_index;
    uint64_t commit;
    struct hlc_ts closed;    // it has every commit up to here
    struct hlc_ts restored;  // the latest step of an in-place restore that it has, or later
    struct raft_membership members;
};

struct node_inventory {
    struct node_copy *copies;
    uint32_t count;
    uint32_t capacity;
};

// --- Range layout
// Decides which surviving copy each key continues from after a loss of quorum.
// Invariants: the ranges cover the catalog's keyspaces exactly; a shard that has its quorum is left
//             alone; the epoch of a key never falls, on any node that has answered.
// Ownership:  a layout borrows the catalog and the inventory, which it sorts, and owns its ranges.
// Thread:     any; it reads nothing else.
// See:        docs/internals/protocols/recovery.md; tests/model/survivors.py

enum node_fate { NODE_FATE_INTACT, NODE_FATE_RECOVERED, NODE_FATE_LOST };

// A shard as it is after the recovery.
struct node_range {
    struct shard_id shard;
    struct bytes *start;  // borrowed, like the next
    struct bytes *end;
    uint64_t epoch;
    enum node_fate fate;
    const struct node_copy *copy;    // that it continues from; NULL if the catalog alone knows it
    const struct node_copy *unused;  // of a lost range: one that holds some of its keys, or NULL
    struct hlc_ts recency;           // orders the donors of one epoch
    bool is_new;                     // it is cut off a copy, or off a lost shard
    bool is_donated;                 // it is the first range from a copy that does not continue
    bool unsettled;                  // it is changing, so that a later plan will differ
};

struct node_layout {
    // In.
    const struct catalog *catalog;
    struct node_inventory *inventory;
    const struct catalog_gone *answered;  // the nodes whose copies the inventory has
    uint32_t keyspace;                    // 0 = all
    bool accepts_blank;                   // a blank replica counts as a copy
    // Out, in key order.
    struct node_range *ranges;
    uint32_t count;
    uint32_t capacity;
};

// --- Planning
// Plans the recovery of a shard, or of the cluster, from every node that survived.
// Invariants: a plan changes nothing; it is refused while any node hears a lost one, or a node that
//             matters is silent; the same remains give the same token.
// Ownership:  the plan is the caller's, lives until `done`, and is deinited after it in any case.
// See:        docs/internals/protocols/recovery.md; tests/sim/survivors_test.c

// What a node has said, besides its inventory.
struct node_answer {
    struct node_id node;
    struct node_id hears;  // one of the lost nodes; 0 = none
    bool rebuilds;         // the cluster, or is about to
    bool quarantined;      // it is rebuilding its data store
    uint64_t log_term;     // of the end of the catalog's log, if that gave its catalog; else 0
    uint64_t log_index;
};

struct node_plan {
    // In.
    struct shard_id shard;  // SHARD_CATALOG = the cluster
    struct catalog_gone gone;
    bool confirms;                    // the caller means to carry it out
    struct shard_recovery signature;  // since, by and reason
    // OK, NOT_FOUND, or FAILED_PRECONDITION with the cause. It may be called at once.
    void (*done)(struct node_plan *self, enum status status, const char *text);
    // Out, with OK.
    uint64_t token;
    struct catalog *catalog;  // the most recent one, without the changes to its shards
    struct node_inventory inventory;
    struct node_layout layout;
    uint64_t epoch;                // the config_epoch of the recovered shards
    struct buf command;            // for the catalog: RECOVER_RANGES, or REPLACE
    struct catalog_rebuild order;  // of the cluster's recovery, like the next two
    struct hlc_ts catalog_closed;  // the catalog has every change up to here
    uint32_t cluster_version;      // before it
    // Private.
    struct node_core *core;
    struct node_plan *next;
    struct timer timer;
    uint64_t id;
    uint64_t asked_version;  // of the catalog, before any node answered
    uint32_t rounds;
    uint32_t keyspace;
    bool resumes;  // the node's stored order
    struct catalog_gone answered;
    struct node_answer answers[CATALOG_NODES_MAX];  // of those nodes
    struct node_answer newest;                      // that `catalog` came with
    struct catalog *newest_copy;                    // of the nodes without a log
};

void node_core_plan(struct node_core *self, struct node_plan *plan);
void node_plan_deinit(struct node_plan *self);
// Returns when any surviving replica of the keyspace last saw an in-place restore, or zero.
struct hlc_ts node_plan_restored(const struct node_plan *self, uint32_t keyspace);

// --- Rebuilding the cluster
// A survivor carries out the plan of `cluster unsafe-recover`.
// Invariants: no log changes before the order is durable; from then on every boot continues it.
// See:        tests/sim/rebuild_test.c

// Stops listening to all peers. Call it when the plan is done, then store its order durably.
void node_core_rebuild_begin(struct node_core *self, const struct node_plan *plan);
// The order is durable, and later boots get it in their config. NULL: it could not be stored.
void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order);
// Returns whether this node has an order, and not yet the catalog that results from it.
bool node_core_is_rebuilding(const struct node_core *self);
// Returns whether a shard waits for a survivor that has not been given up.
bool node_core_awaits_survivors(const struct node_core *self);

// --- Last copies
// Keeps outdated rows while a recovery may need them.
// Invariants: what it keeps never blocks a reachable shard.
// See:        docs/internals/protocols/recovery.md "Last copies"; tests/sim/last_copy_test.c

// Returns whether the replica of a shard that has moved or was merged away must stay for now.
bool node_last_copy_must_stay(const struct node_core *core, struct shard_id shard);
// Turns a replica that has to go into a remnant, if it has keys of a later shard that lacks a
// quorum. Returns false if that has to wait for a flush.
bool node_last_copy_save(struct node_core *core, struct shard_id shard);
uint32_t node_last_copy_remnant_count(const struct node_core *core);
// Removes the remnants whose keys all have a quorum elsewhere.
void node_last_copy_drop_remnants(struct node_core *core);
// Frees the keys that an empty replica of a lost shard withholds from a later shard.
void node_last_copy_release_keys(struct node_core *core);

// --- Replacing the data store
// When and how a node may replace its data store with snapshots from peers.
// Invariants: the Raft log is only read, so the node keeps its votes and acknowledged entries.
// Thread:     the shard loop, or startup.
// See:        docs/internals/protocols/storage.md; tests/sim/corruption_test.c

// Returns why the node cannot do without its data store, or NULL if it can.
const char *node_data_repair_obstacle(struct node_core *core);
// Prepares and flushes an empty store, in which every replica that has a log awaits a snapshot.
NODISCARD enum status node_data_repair_begin(struct engine *data, struct raftlog *log);
// Returns whether every replica of this node is complete, so the old store is no longer needed.
bool node_data_repair_is_done(struct node_core *core);

// --- Replacing the Raft log
// Derives a new Raft log from the data store of a single-node cluster.
// Invariants: a node with peers is refused, because it would forget its votes and the entries that
//             it acknowledged. The data store is only read.
// Thread:     startup, before the core exists.
// See:        docs/how-to/corruption.md; tests/sim/corruption_test.c

struct node_log_rebuild {
    struct node_id self;
    struct engine *data;
    struct hlc_ts now;  // not below any timestamp that the node has used
};

// Submits a log for each shard that ends at its applied index. Only checks if `log` is NULL.
NODISCARD enum status node_log_rebuild(const struct node_log_rebuild *rebuild, struct raftlog *log,
                                       struct err *err);

// --- For the core

struct node_recovery *node_recovery_create(const struct catalog_rebuild *order);
void node_recovery_destroy(struct node_recovery *self);
enum status node_core__on_recover(struct node_core *self, struct node_id from, struct slice body);
// Fails the plans in progress, and stops all timers.
void node_core__recoveries_end(struct node_core *self);
// Calls node_core__place_again after at most this delay.
void node_core__place_within(struct node_core *self, uint64_t delay_ns);
// Has the replica here continue alone, if the catalog orders that.
void node_core__recover_here(struct node_core *self, const struct shard_descriptor *at);
// Returns whether the epoch or incarnation stems from a recovery that `at` does not reflect yet.
bool node_core__predates_recovery(const struct shard_descriptor *at, uint64_t config_epoch);
// Returns whether a replica here may have yet to donate keys. No replica is removed meanwhile.
bool node_core__owes_donation(const struct node_core *self);
// Returns whether the shard is about to get its state from a remnant here.
bool node_core__awaits_remnant(const struct node_core *self, const struct shard_descriptor *at);
// Lets replicas without a leader apply what their logs show to be committed.
void node_core__infer_commits(struct node_core *self);
// Continues the stored order, if that is this node's order and unfinished.
void node_core__rebuild_resume(struct node_core *self);
bool node_core__rebuild_ignores(const struct node_core *self, struct node_id peer);
// Returns the latest durable order to rebuild the cluster.
const struct catalog_rebuild *node_recovery_order(const struct node_core *core);
