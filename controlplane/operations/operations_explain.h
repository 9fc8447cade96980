// SPDX-License-Identifier: Apache-2.0
// operations_explain.h - sentences for operators: what differs and why, and what an order would do.
// Invariants: they come from the plans that the controller makes, by what this node knows; nothing
//             changes.
// Ownership:  texts are borrowed for the call of the listener.
// Thread:     confined to the shard loop.
// See:        docs/how-to/scaling.md "Add and remove nodes"; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/operations/operations.h"

enum operations_subject {
    OPERATIONS_ALL,
    OPERATIONS_NODE,
    OPERATIONS_KEYSPACE,
    OPERATIONS_SHARD,
};

struct operations_difference {
    enum operations_subject subject;
    uint64_t id;
    const char *cause;  // one word
    const char *why;
    bool done;  // the state lasts, and nothing is left to do
};

// A function takes only the callbacks that it names.
struct operations_listener {
    void *ctx;
    bool (*difference)(void *ctx, const struct operations_difference *difference);  // false: enough
    void (*fact)(void *ctx, const char *text);
    void (*blocker)(void *ctx, const char *text);
};

// Reports the differences of everything, or the difference and the facts of one subject that
// exists.
void operations_explain(const struct operations *self, enum operations_subject subject, uint64_t id,
                        const struct operations_listener *listener);
// Reports as facts which nodes are not as they should be, and which keyspaces lack voters.
void operations_remark(const struct operations *self, const struct operations_listener *listener);
// Reports as facts what a keyspace's policy needs and the cluster lacks: regions, zones or nodes.
void operations_check_policy(const struct operations *self, const struct catalog_keyspace *keyspace,
                             const struct operations_listener *listener);
// Reports as a fact that the survival goal is below the cluster's default, or below `previous`.
void operations_check_goal(const struct operations *self, const struct catalog_keyspace *keyspace,
                           enum catalog_survive previous,
                           const struct operations_listener *listener);
// Reports as facts the keyspace's shards without a quorum, and its voters on nodes that are
// unreachable or have a bad disk.
void operations_check_voters(const struct operations *self, const struct catalog_keyspace *keyspace,
                             const struct operations_listener *listener);
// Reports as a blocker that new members for an existing shard needlessly have a quorum on one host.
void operations_check_hosts(const struct operations *self, const struct catalog_place_shard *place,
                            const struct operations_listener *listener);
// Reports as a blocker that an existing shard would get a replica outside its keyspace's regions.
void operations_check_residency(const struct operations *self,
                                const struct catalog_place_shard *place,
                                const struct operations_listener *listener);
// Returns whether the node is unreachable or has a bad disk.
bool operations_is_unfit(const struct operations *self, struct node_id node);
// FAILED_PRECONDITION: a region in this list of a policy has no node.
NODISCARD enum status operations_check_regions(const struct catalog *catalog, const char *regions,
                                               struct err *err);
// Counts the nodes in these regions that are not leaving. An empty list stands for all regions.
uint32_t operations_count_nodes(const struct catalog *catalog, const char *regions);
// Reports the facts and blockers of a drain or a decommission that the catalog would take.
void operations_preview(const struct operations *self, const struct catalog_set_state *order,
                        const struct operations_listener *listener);
// Returns the size that the leader of a shard has last reported.
uint32_t operations_size_mib(const struct operations *self, struct shard_id shard);
// Returns the latest boot that a node has reported; 0 = none.
uint32_t operations_boot(const struct operations *self, struct node_id node);

// Returns how long a deleted keyspace is kept from now on.
uint64_t operations_left_ms(const struct operations *self, const struct catalog_keyspace *keyspace);

// --- Policy violations
// Counts the shards that violate the placement policy of their keyspace.
// Invariants: a violation counts whether or not it can be repaired; deleted keyspaces have none.
// Ownership:  the caller owns the struct, which begins zeroed.
// See:        api/node/node_monitor.h; tests/cluster/monitoring/cluster_status_test.py

struct operations_violations {
    uint32_t count;
    uint32_t keyspace;  // of the last one
};

// Shards, including the catalog's, whose quorum is on one host.
struct operations_host_quorums {
    uint32_t count;
    struct shard_id shard;  // the last one
    struct node_id node;    // on its host
};

struct operations_audit {
    struct operations_host_quorums hosts;      // although they may use three hosts
    struct operations_host_quorums few_hosts;  // and they may not
    struct operations_violations survival;
    struct operations_violations regions;
    struct operations_violations readers;  // a read region has no replica
    struct operations_violations at_risk;  // needlessly depends on one region, but violates no goal
    struct node_id at_risk_in;             // a node of that region, for the last one
    enum catalog_survive catalog;  // a goal of a keyspace that the catalog misses; AUTO = none
};

// Adds the shards at the positions [begin, end) of the catalog.
void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit);
