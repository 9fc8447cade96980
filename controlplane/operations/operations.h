// SPDX-License-Identifier: Apache-2.0
// operations.h - what the cluster does automatically: states of nodes, repair, balance and leaders.
// Invariants: no operation is recorded: each round recomputes what differs from what is wanted;
//             what is remembered here (heartbeats, cooldowns) may be lost, which delays moves and
//             no more; no voter is given up without another in its place, unless fewer are wanted.
// Ownership:  the catalog is borrowed, and outlives the operations.
// Thread:     confined to the shard loop.
// See:        controlplane/operations/README.md; tests/unit/controlplane/operations
#pragma once

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/operations/operations_heartbeat.h"

struct operations;

// Each node has one. Times are those of its monotonic clock.
struct operations *operations_create(struct node_id self, const struct catalog *catalog,
                                     uint64_t now_ns);
void operations_destroy(struct operations *self);

// Takes a heartbeat of another node, or this node's own.
void operations_hear(struct operations *self, struct node_id from,
                     const struct operations_heartbeat *heartbeat, uint64_t now_ns);

// Returns what a node has last reported; NULL if it is silent, or has reported nothing.
const struct operations_health *operations_health_of(const struct operations *self,
                                                     struct node_id node);

// The replicas of this node.
struct operations_replicas {
    void *ctx;
    // Returns the leader as the replica here knows it; node 0 without a replica or a leader.
    struct node_id (*leader)(void *ctx, struct shard_id shard, uint64_t *out_term);
    // Begins to hand a leadership over; false when that node cannot take it now.
    bool (*hand_over)(void *ctx, struct shard_id shard, struct node_id to);
    // Returns whether the direct link between two nodes is known to be broken (may be NULL).
    bool (*is_link_broken)(void *ctx, struct node_id a, struct node_id b);
    // Returns the usual round trip to a node (may be NULL: all are near).
    uint64_t (*round_trip_ns)(void *ctx, struct node_id node);
};

// Notes what has changed. Every node calls it at least once a second, and before each of the rest.
void operations_look(struct operations *self, const struct operations_replicas *replicas,
                     uint64_t now_ns);

// Returns whether this node should lead nothing that another can: it is drained, leaving or
// unhealthy.
bool operations_avoids_leading(const struct operations *self);
// While this node tolerates its fault, it keeps leading: the others are no better off.
void operations_tolerate_fault(struct operations *self, bool tolerates);
// Hands over leaderships of this node: all when it avoids leading, else by region, affinity,
// load and count.
void operations_lead(struct operations *self, const struct operations_replicas *replicas);

enum { OPERATIONS_MERGES_MAX = 8 };  // no automatic merge starts while this many are planned

// What a round wants proposed: states of nodes, a step of a deleted keyspace, targets of shards, or
// a merge. The requests to cede are sent in any case.
struct operations_orders {
    struct catalog_set_state states;  // the caller sets `since`
    struct catalog_retire retire;     // keyspace 0 = none
    struct catalog_steer steer;
    enum operations_cause causes[CATALOG_STEER_MAX];  // of the items of `steer`
    struct shard_id merge;                            // the right shard; 0 = none
    bool merges_back;                                 // it undoes a split by load
    uint32_t cede_count;
    struct operations_cede {
        struct shard_id shard;
        uint8_t timeouts;  // drains that have timed out so far
    } cedes[OPERATIONS_MERGES_MAX];
};
// Runs one round of the controller, on the catalog's leader.
void operations_reconcile(struct operations *self, struct operations_orders *out);

// --- Merges
// The controller's part in a merge: equal members, then a request to cede.
// Invariants: a shard has at most one request in flight from this node; a planned merge that stays
//             blocked is canceled; a ceded shard is never given up.
// Ownership:  values; texts are copied.
// See:        controlplane/operations/README.md;
//             tests/unit/controlplane/operations/operations_merge_test.c

// Records the answer to one of operations_orders.cedes. Each of them must be answered.
void operations_cede_answered(struct operations *self, struct shard_id shard, enum status status,
                              struct slice detail, uint64_t now_ns);
// Adds the latest refusals to a heartbeat, so that every node can explain a blocked merge.
void operations_add_refusals(const struct operations *self, struct operations_heartbeat *heartbeat);
// Checks that a merge of `right` into its left neighbor could start now, and would last.
NODISCARD enum status operations_check_merge(const struct operations *self,
                                             const struct shard_descriptor *right, struct err *err);
