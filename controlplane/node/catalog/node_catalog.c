// SPDX-License-Identifier: Apache-2.0
// node_catalog.c - the catalog's own group as one node sees it: which nodes vote, and whether
// a replica of it lives here.
//
// The initial members are the group only until the catalog says otherwise. Whether this node is a
// member stands in its raft log, since a stored copy of the catalog may be older.

#include "controlplane/node/catalog/node_catalog.h"

#include "controlplane/catalog/catalog_epochs.h"
#include "controlplane/catalog/catalog_recover.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

struct node_catalog {
    struct node_catalog_config config;
    struct replica_table *table;
    struct catalog_machine *machine;  // NULL until this node is a member
    bool is_dirty;
};

struct node_catalog *node_catalog_create(const struct node_catalog_config *config) {
    struct node_catalog *self = mem_alloc(sizeof(*self));
    self->config = *config;
    return self;
}

void node_catalog_destroy(struct node_catalog *self) {
    if (self->machine != NULL) { catalog_machine_destroy(self->machine); }
    mem_free(self);
}

void node_catalog_set_table(struct node_catalog *self, struct replica_table *table) {
    self->table = table;
}

struct replica *node_catalog_replica(const struct node_catalog *self) {
    return self->table != NULL ? replica_table_find(self->table, SHARD_CATALOG) : NULL;
}

struct catalog_machine *node_catalog_find_machine(const struct node_catalog *self) {
    return self->machine;
}

void node_catalog_mark_dirty(struct node_catalog *self) {
    self->is_dirty = true;
}

void node_catalog_mark_clean(struct node_catalog *self) {
    self->is_dirty = false;
}

bool node_catalog_is_dirty(const struct node_catalog *self) {
    return self->is_dirty;
}

// A member that has been away knows the newer members by its log before its catalog does.
uint32_t node_catalog_voters(const struct node_catalog *self,
                             struct node_id out[SHARD_REPLICAS_MAX]) {
    const struct shard_descriptor *group = catalog_shard(self->config.catalog, SHARD_CATALOG);
    const struct replica *replica = node_catalog_replica(self);
    if (group != NULL && replica != NULL &&
        replica_descriptor(replica)->config_epoch > group->config_epoch) {
        group = replica_descriptor(replica);
    }
    if (group == NULL) {
        memcpy(out, self->config.members, self->config.member_count * sizeof(*out));
        return self->config.member_count;
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < group->replica_count; i++) {
        if (group->replicas[i].role == SHARD_VOTER) { out[count++] = group->replicas[i].node; }
    }
    return count;
}

bool node_catalog_is_voter(const struct node_catalog *self, struct node_id node) {
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_catalog_voters(self, voters);
    return catalog_is_among(node, voters, count);
}

static void on_applied(void *ctx) {
    node_catalog_mark_dirty(ctx);
}

static enum status create_machine(struct node_catalog *self, bool joins, struct err *err) {
    const struct catalog_machine_config machine = {.catalog = self->config.catalog,
                                                   .engine = self->config.data,
                                                   .joins = joins,
                                                   .changed = on_applied,
                                                   .ctx = self};
    return catalog_machine_create(&machine, &self->machine, err);
}

struct catalog_machine *node_catalog_machine(struct node_catalog *self) {
    if (self->machine == NULL) {
        const enum status st = create_machine(self, true, NULL);
        ASSERT(st == STATUS_OK);  // it loads nothing
    }
    return self->machine;
}

enum status node_catalog_load(struct node_catalog *self, uint64_t *out_incarnation,
                              struct err *err) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_bounds bounds = {0};
    const enum status read = log->bounds(log->ctx, SHARD_CATALOG, &bounds);
    if (read != STATUS_OK) { return err_set(err, read, "cannot recover the catalog's log"); }
    uint64_t incarnation = bounds.hard_state.incarnation;
    if (incarnation == 0 && node_catalog_is_voter(self, self->config.self)) { incarnation = 1; }
    *out_incarnation = incarnation > bounds.removed_incarnation ? incarnation : 0;
    if (*out_incarnation == 0) { return STATUS_OK; }
    const enum status st = create_machine(self, false, err);
    if (st != STATUS_OK) { return st; }
    catalog_bootstrap(self->config.catalog, self->config.members, self->config.member_count,
                      self->config.founded_version);
    return STATUS_OK;
}

void node_catalog_add_peers(struct node_catalog *self) {
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_catalog_voters(self, voters);
    for (uint32_t i = 0; i < count; i++) {
        replica_table_add_peer(self->table, voters[i]);
    }
}

// A member's catalog comes from the log, and the log of a member that was removed ends before the
// entry that reports it. So the news can come only in a delta.
void node_catalog_check_membership(struct node_catalog *self, struct slice delta) {
    const struct replica *replica = node_catalog_replica(self);
    struct shard_descriptor group;
    if (replica == NULL || !catalog_delta_group(delta, &group)) { return; }
    if (self->config.is_removed(self->config.ctx, &group, replica_incarnation(replica))) {
        const enum status st = replica_table_remove(self->table, SHARD_CATALOG);
        ASSERT(st == STATUS_OK);
    }
    shard_descriptor_deinit(&group);
}

uint64_t node_catalog_term_without_epoch(const struct node_catalog *self) {
    const struct replica *replica = node_catalog_replica(self);
    // A catalog that is being migrated would reject the epoch.
    if (replica == NULL || catalog_cluster_version(self->config.catalog) < CLUSTER_VERSION_MIN) {
        return 0;
    }
    uint64_t term = 0;
    (void)replica_leader(replica, &term);
    return term != catalog_epochs_term(self->config.catalog) ? term : 0;
}
