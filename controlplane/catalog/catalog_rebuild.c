// SPDX-License-Identifier: Apache-2.0
// The order to rebuild a cluster, and its effect on the nodes and ids of the catalog.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_recover.h"

void catalog_rebuild_put(struct codec_writer *w, const struct catalog_rebuild *self) {
    if (self->token == 0) { return; }
    codec_put_u64(w, self->token);
    codec_put_u32(w, self->first_new_node);
    shard_recovery_encode(w, &self->recovery);
    if (self->kept.count > 0) { catalog_gone_encode(w, &self->kept); }
}

void catalog_rebuild_get(struct codec_reader *r, struct catalog_rebuild *out) {
    if (r->status != STATUS_OK || codec_remaining(r) == 0) { return; }
    out->token = codec_get_u64(r);
    out->first_new_node = codec_get_u32(r);
    shard_recovery_decode(r, &out->recovery);
    if (codec_remaining(r) > 0) { catalog_gone_decode(r, &out->kept); }
    if (out->token == 0 || out->first_new_node <= out->recovery.survivor.v ||
        out->first_new_node > INT32_MAX) {
        codec_fail(r);
    }
}

bool catalog_rebuild_is_former(const struct catalog_rebuild *self, struct node_id node) {
    if (catalog_is_among(node, self->kept.nodes, self->kept.count)) { return false; }
    return node.v != 0 && node.v < self->first_new_node &&
           !node_id_equal(node, self->recovery.survivor);
}

void catalog_rebuild_keep(struct shard_map *kept, const struct shard_descriptor *shard,
                          const struct shard_recovery *recovery) {
    const struct shard_descriptor alone = {
        .id = shard->id,
        .start = shard->start,
        .end = shard->end,
        .epoch = shard->epoch,
        .config_epoch = recovery->epoch,
        .leader = recovery->survivor,
        .map_version = 1,
        .replica_count = 1,
        .replicas = {{recovery->survivor, SHARD_VOTER, .incarnation = recovery->epoch}},
        .split_off = shard->split_off,
        .recovery = shard_recovery_record(recovery),
        .merge = shard->merge,
    };
    (void)shard_map_put(kept, &alone);
    bytes_unref(alone.recovery);
}

bool catalog__fits_keyspace(const struct catalog *self, const struct shard_descriptor *shard) {
    if (shard->id.v < CATALOG_FIRST_DATA_SHARD || shard->id.v >= SHARD_SPLIT_ID_MAX ||
        shard->replica_count == 0 || shard->start->size < SHARD_KEYSPACE_PREFIX_SIZE ||
        shard->end->size == 0 || shard->merge == SHARD_MERGE_ABSORBED ||
        (shard->merge != SHARD_MERGE_NONE && shard->start->size == SHARD_KEYSPACE_PREFIX_SIZE)) {
        return false;
    }
    const struct shard_descriptor *known = catalog__descriptor(self, shard->id);
    const uint32_t keyspace = shard_keyspace_of(bytes_slice(shard->start));
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace + 1, end);
    return catalog_keyspace_by_id(self, keyspace) != NULL &&
           slice_compare(bytes_slice(shard->end), slice_make(end, sizeof(end))) <= 0 &&
           (known == NULL || slice_equal(bytes_slice(known->start), bytes_slice(shard->start)));
}

static void replace_nodes(struct catalog *self, const struct catalog_rebuild *order) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct catalog_node *node = &self->nodes[i];
        if (node_id_equal(node->id, order->recovery.survivor)) {
            node->state = CATALOG_NODE_LIVE;
            node->intent = (struct catalog_intent){.boot = 0};
            node->version = self->version;
        } else if (!node->fenced && catalog_rebuild_is_former(order, node->id)) {
            catalog__fence_node(self, node, &order->recovery);
        }
    }
    self->next_node = order->first_new_node;
}

void catalog__leap(struct catalog *self, const struct catalog_rebuild *order) {
    self->version += UINT64_C(1) << CATALOG_REBUILD_VERSION_SHIFT;
    self->next_keyspace += CATALOG_REBUILD_ID_LEAP;
    self->access.version = self->version;
    self->access.last_grant += CATALOG_REBUILD_ID_LEAP;
    self->access.last_token += CATALOG_REBUILD_ID_LEAP;
    replace_nodes(self, order);
}
