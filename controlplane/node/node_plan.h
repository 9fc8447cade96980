// SPDX-License-Identifier: Apache-2.0
// node_plan.h - plans the recovery of a shard, or of the cluster, from every node that survived.
// Invariants: a plan changes nothing; it is refused while any node hears a lost one, or a node that
//             matters is silent; the same remains give the same token.
// Ownership:  the plan is the caller's, lives until `done`, and is deinited after it in any case.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/recovery.md; tests/sim/survivors_test.c
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/node_tiling.h"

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
    struct shard_id shard;  // SHARD_CATALOG = the cluster. Another needs cluster version 12.
    struct catalog_gone gone;
    bool confirms;                    // the caller means to carry it out
    struct shard_recovery signature;  // since, by and reason
    // OK, NOT_FOUND, or FAILED_PRECONDITION with the cause. It may be called at once.
    void (*done)(struct node_plan *self, enum status status, const char *text);
    // Out, with OK.
    uint64_t token;
    struct catalog *catalog;  // the most recent one, without the changes to its shards
    struct node_inventory inventory;
    struct node_tiling tiling;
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
