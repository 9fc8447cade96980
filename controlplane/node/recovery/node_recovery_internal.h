// SPDX-License-Identifier: Apache-2.0
// node_recovery_internal.h - the state behind node_recovery.h, and what its files share.
#pragma once

#include "controlplane/node/recovery/node_recovery.h"

enum node_rebuild_phase { NODE_REBUILD_NONE, NODE_REBUILD_STORING, NODE_REBUILD_RUNNING };

struct node_rebuild {
    enum node_rebuild_phase phase;
    struct bytes *command;  // the planned REPLACE; NULL = a crash has lost it
    bool planning;
    uint64_t plan_due_ns;
    struct timer timer;
};

struct node_recovery {
    struct catalog_rebuild order;  // the latest durable one
    struct node_rebuild rebuild;
    struct node_plan *plans;  // in progress
    struct timer place_timer;
    uint64_t infer_due_ns;
    uint64_t release_due_ns;
};

// node_plan_query.c
void node_plan__ask(struct node_plan *self);
// Returns whether the node has neither answered nor been given up.
bool node_plan__is_missing(const struct node_plan *self, const struct catalog *catalog,
                           struct node_id node);

// node_plan.c
enum status node_plan__decide(struct node_plan *self, struct err *err);

// node_rebuild.c
bool node_recovery__may_order_rebuild(const struct node_core *self);
// Returns false for an entry that is truncated or unreadable. The caller unrefs it.
bool node_recovery__read_entry(const struct node_core *self, struct shard_id shard, uint64_t index,
                               struct log_entry *out);

// node_inventory.c
// Adds what this node holds of the keyspace, or with 0 of all and of the catalog. `catalog` gives
// the ranges of logs that are not open yet.
void node_inventory_take(struct node_inventory *self, struct node_core *core,
                         const struct catalog *catalog, uint32_t keyspace);
// Adds the copy of one open replica, after those that its log splits off. Returns it.
const struct node_copy *node_inventory_take_one(struct node_inventory *self, struct node_core *core,
                                                struct shard_id shard);
void node_inventory_encode(struct codec_writer *w, const struct node_inventory *self);
// Adds the copies of that node, or none if `r` fails.
void node_inventory_decode(struct codec_reader *r, struct node_id node,
                           struct node_inventory *self);
void node_inventory_deinit(struct node_inventory *self);

// node_layout.c
void node_layout_compute(struct node_layout *self);
void node_layout_deinit(struct node_layout *self);
// Narrows the layout to the ranges that can only be recovered together with the catalog's shard.
void node_layout_narrow(struct node_layout *self, const struct shard_descriptor *shard);
// Reports the keyspace's shards as the catalog has them, and those without a quorum as lost.
void node_layout_abandon(struct node_layout *self, uint32_t keyspace);
// Adds the descriptors that have to change. `order` gives the epoch and the signature.
void node_layout_describe(const struct node_layout *self, const struct shard_recovery *order,
                          struct shard_map *out);
// Returns the complete copy of the shard with the most up-to-date log, or NULL. Needs a computed
// layout, or sorts the inventory.
const struct node_copy *node_layout_best(struct node_layout *self, struct shard_id shard);
// Returns whether the nodes that have answered can elect a leader among the copy's members.
bool node_layout_has_quorum(const struct node_layout *self, const struct node_copy *copy);
