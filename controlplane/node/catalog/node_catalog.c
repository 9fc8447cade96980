// SPDX-License-Identifier: Apache-2.0
// node_catalog_group.c - the catalog's own group as one node sees it: which nodes vote, and whether
// a replica of it lives here.
//
// The initial members are the group only until the catalog says otherwise. Whether this node is a
// member stands in its raft log, since a stored copy of the catalog may be older.

#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"

#include <string.h>

// A member that has been away knows the newer members by its log before its catalog does.
uint32_t node_core__group(const struct node_core *self, struct node_id out[SHARD_REPLICAS_MAX]) {
    const struct shard_descriptor *group = catalog_shard(self->catalog, SHARD_CATALOG);
    const struct replica *replica =
        self->table != NULL ? replica_table_find(self->table, SHARD_CATALOG) : NULL;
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

bool node_core__is_member(const struct node_core *self, struct node_id node) {
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_core__group(self, voters);
    return catalog_is_among(node, voters, count);
}

static void on_applied(void *ctx) {
    struct node_core *self = ctx;
    self->catalog_dirty = true;
}

static enum status create_machine(struct node_core *self, bool joins, struct err *err) {
    const struct catalog_machine_config machine = {.catalog = self->catalog,
                                                   .engine = self->config.data,
                                                   .joins = joins,
                                                   .changed = on_applied,
                                                   .ctx = self};
    return catalog_machine_create(&machine, &self->catalog_machine, err);
}

const struct state_machine *node_core__group_machine(struct node_core *self) {
    if (self->catalog_machine == NULL) {
        const enum status st = create_machine(self, true, NULL);
        ASSERT(st == STATUS_OK);  // it loads nothing
    }
    return catalog_machine_port(self->catalog_machine);
}

enum status node_core__group_load(struct node_core *self, uint64_t *out_incarnation,
                                  struct err *err) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_bounds bounds = {0};
    const enum status read = log->bounds(log->ctx, SHARD_CATALOG, &bounds);
    if (read != STATUS_OK) { return err_set(err, read, "cannot recover the catalog's log"); }
    self->host.catalog = self->catalog = catalog_create();
    uint64_t incarnation = bounds.hard_state.incarnation;
    if (incarnation == 0 && node_core__is_member(self, self->config.self.id)) { incarnation = 1; }
    *out_incarnation = incarnation > bounds.removed_incarnation ? incarnation : 0;
    if (*out_incarnation == 0) { return STATUS_OK; }
    const enum status st = create_machine(self, false, err);
    if (st != STATUS_OK) { return st; }
    catalog_bootstrap(self->catalog, self->config.members, self->config.member_count,
                      self->config.founded_version);
    return STATUS_OK;
}

void node_core__group_peers(struct node_core *self) {
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_core__group(self, voters);
    for (uint32_t i = 0; i < count; i++) {
        replica_table_add_peer(self->table, voters[i]);
    }
}

// A member's catalog comes from the log, and the log of a member that was removed ends before the
// entry that reports it. So the news can come only in a delta.
void node_core__group_check(struct node_core *self, struct slice delta) {
    const struct replica *replica = replica_table_find(self->table, SHARD_CATALOG);
    struct shard_descriptor group;
    if (replica == NULL || !catalog_delta_group(delta, &group)) { return; }
    if (node_core__is_removed(self, &group, replica_incarnation(replica))) {
        const enum status st = replica_table_remove(self->table, SHARD_CATALOG);
        ASSERT(st == STATUS_OK);
    }
    shard_descriptor_deinit(&group);
}
