// SPDX-License-Identifier: Apache-2.0
// The nodes that a recovery gives up. The catalog checks only what it can know. The proposer has
// verified that they are unreachable (controlplane/node/recovery/node_plan.c).
#include "controlplane/catalog/catalog_internal.h"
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
                   "the catalog has no majority without these nodes: "
                   "see `lightcone help cluster unsafe-recover`");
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
