// SPDX-License-Identifier: Apache-2.0
// node_catalog.h - the catalog's Raft group as one node sees it, and whether the catalog is dirty.
// Ownership:  it owns the catalog's state machine; all in the config is borrowed.
// Thread:     the shard loop.
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/replica/replica_table.h"
#include "storage/raftlog/raftlog.h"

struct node_catalog;

struct node_catalog_config {
    struct catalog *catalog;
    struct engine *data;
    struct raftlog *log;
    struct node_id self;
    const struct node_id *members;  // the founders
    uint32_t member_count;
    uint32_t founded_version;
    // Returns whether `group` proves that this incarnation of the local replica was removed.
    bool (*is_removed)(void *ctx, const struct shard_descriptor *group, uint64_t incarnation);
    void *ctx;
};

struct node_catalog *node_catalog_create(const struct node_catalog_config *config);
// Call it after the table is destroyed.
void node_catalog_destroy(struct node_catalog *self);
// Loads the catalog if a replica lives here, and returns its incarnation; 0 = there is none.
NODISCARD enum status node_catalog_load(struct node_catalog *self, uint64_t *out_incarnation,
                                        struct err *err);
// Names the table in which the replica opens.
void node_catalog_set_table(struct node_catalog *self, struct replica_table *table);

// These two return NULL if this node has none.
struct replica *node_catalog_replica(const struct node_catalog *self);
struct catalog_machine *node_catalog_find_machine(const struct node_catalog *self);
// Creates the state machine if this node has none.
struct catalog_machine *node_catalog_machine(struct node_catalog *self);

// Returns the number of voters.
uint32_t node_catalog_voters(const struct node_catalog *self,
                             struct node_id out[SHARD_REPLICAS_MAX]);
bool node_catalog_is_voter(const struct node_catalog *self, struct node_id node);
// Exchanges liveness leases with the voters, so that a node without replicas also checks its clock.
void node_catalog_add_peers(struct node_catalog *self);
// Removes the local replica if the delta shows that it is no longer a member.
void node_catalog_check_membership(struct node_catalog *self, struct slice delta);
// Returns the term of the local replica if that term still needs an epoch, or else 0.
uint64_t node_catalog_term_without_epoch(const struct node_catalog *self);

// The catalog is dirty from a change until the turn in which the node acts on it.
void node_catalog_mark_dirty(struct node_catalog *self);
void node_catalog_mark_clean(struct node_catalog *self);
bool node_catalog_is_dirty(const struct node_catalog *self);
