// SPDX-License-Identifier: Apache-2.0
// The catalog guards what it can know. Which replica is best, and whether the lost nodes are
// silent, the node that proposes has asked (controlplane/node/recovery/node_plan.c).
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_quorum.h"

#include <assert.h>
#include <string.h>

void catalog_gone_encode(struct codec_writer *w, const struct catalog_gone *self) {
    catalog__put_nodes(w, self->nodes, self->count);
}

void catalog_gone_decode(struct codec_reader *r, struct catalog_gone *out) {
    out->count = catalog__get_nodes(r, out->nodes);
}

bool catalog_is_among(struct node_id node, const struct node_id *nodes, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        if (node_id_equal(nodes[i], node)) { return true; }
    }
    return false;
}

bool catalog_gone_has(const struct catalog *catalog, const struct catalog_gone *self,
                      struct node_id node) {
    return catalog_is_among(node, self->nodes, self->count) || catalog_node_is_gone(catalog, node);
}

enum status catalog_gone_check(const struct catalog *catalog, const struct catalog_gone *self,
                               struct err *err) {
    const enum status st =
        catalog__check_version(catalog, CLUSTER_VERSION_UNSAFE_RECOVERY, "unsafe recovery", err);
    if (st != STATUS_OK) { return st; }
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_id node = self->nodes[i];
        if (catalog_node(catalog, node) == NULL && !catalog_node_is_removed(catalog, node)) {
            return err_set(err, STATUS_NOT_FOUND, "there is no node %u", node.v);
        }
    }
    const struct shard_descriptor *group = catalog_shard(catalog, SHARD_CATALOG);
    struct shard_quorum quorum = {0};
    for (uint32_t i = 0; i < group->replica_count; i++) {
        const struct shard_replica *member = &group->replicas[i];
        shard_quorum_count(&quorum, member->role == SHARD_VOTER, member->outgoing,
                           !catalog_gone_has(catalog, self, member->node));
    }
    if (shard_quorum_is_reached(&quorum)) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the catalogue has no majority without these nodes: "
                   "see `lightcone help cluster unsafe-recover`");
}

void catalog_recover_encode(struct codec_writer *w, const struct catalog_recover *self) {
    codec_put_u8(w, CATALOG_RECOVER_SHARD);
    codec_put_varint(w, self->shard.v);
    codec_put_varint(w, self->epoch);
    codec_put_varint(w, self->config_epoch);
    catalog_gone_encode(w, &self->gone);
    shard_recovery_encode(w, &self->recovery);
}

void catalog__recover_decode(struct codec_reader *r, struct catalog_recover *out) {
    out->shard.v = codec_get_varint(r);
    out->epoch = codec_get_varint(r);
    out->config_epoch = codec_get_varint(r);
    catalog_gone_decode(r, &out->gone);
    shard_recovery_decode(r, &out->recovery);
}

static enum status check(const struct catalog *self, const struct shard_descriptor *shard,
                         const struct catalog_recover *command, struct err *err) {
    const struct node_id survivor = command->recovery.survivor;
    const enum status st = catalog_gone_check(self, &command->gone, err);
    if (st != STATUS_OK) { return st; }
    if (shard == NULL || shard_id_equal(shard->id, SHARD_CATALOG)) {
        return err_set(err, STATUS_NOT_FOUND, "no such shard");
    }
    // Targets may have changed: the controller reacts to the fence of an order for another shard.
    struct shard_recovery former;
    if (shard->epoch != command->epoch || shard->config_epoch != command->config_epoch ||
        (shard_recovery_of(shard, &former) && former.epoch >= command->recovery.epoch)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the shard was modified concurrently");
    }
    if (catalog_node(self, survivor) == NULL || catalog_gone_has(self, &command->gone, survivor) ||
        command->recovery.epoch <= shard->config_epoch) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the shard cannot be recovered from node %u",
                       survivor.v);
    }
    return catalog_home_recovery_check(self, shard, err);
}

void catalog__fence_node(const struct catalog *self, struct catalog_node *node,
                         const struct shard_recovery *recovery) {
    static_assert(SHARD_RECOVERY_BY_SIZE == (int)CATALOG_BY_SIZE, "one size for a name");
    node->fenced = true;
    node->state = CATALOG_NODE_DECOMMISSIONED;
    node->intent = (struct catalog_intent){.since = recovery->since};
    memcpy(node->intent.by, recovery->by, sizeof(node->intent.by));
    node->version = self->version;
}

void catalog__fence_gone(struct catalog *self, const struct catalog_gone *gone,
                         const struct shard_recovery *recovery) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct catalog_node *node = &self->nodes[i];
        if (node->fenced || !catalog_gone_has(self, gone, node->id)) { continue; }
        catalog__fence_node(self, node, recovery);
    }
}

enum status catalog__apply_recover(struct catalog *self, const struct catalog_recover *command,
                                   struct err *err) {
    const struct shard_descriptor *shard = catalog_shard(self, command->shard);
    struct bytes *record = shard_recovery_record(&command->recovery);
    const bool repeated =
        shard != NULL && slice_equal(bytes_slice(shard->recovery), bytes_slice(record));
    enum status st = repeated ? STATUS_OK : check(self, shard, command, err);
    if (st == STATUS_OK && !repeated && shard != NULL) {
        struct shard_descriptor changed = *shard;  // keys are borrowed
        changed.recovery = record;
        // The survivor may lack the CEDE. If it has the entry, it reports it again.
        changed.merge = SHARD_MERGE_NONE;
        changed.target_count = 0;
        changed.targets_epoch = 0;
        changed.map_version = ++self->version;
        catalog__fence_gone(self, &command->gone, &command->recovery);
        const struct slice start = bytes_slice(shard->start);
        if (shard_key_is_in_home(start)) { catalog__detach_homes(self, shard_keyspace_of(start)); }
        // The lost nodes must never form a second majority beside the survivor.
        for (uint32_t i = 0; i < command->gone.count; i++) {
            ASSERT(catalog_node_is_gone(self, command->gone.nodes[i]));
        }
        ASSERT(!catalog_node_is_gone(self, command->recovery.survivor));
        st = catalog__put_shard(self, &changed);
    }
    bytes_unref(record);
    return st;
}
