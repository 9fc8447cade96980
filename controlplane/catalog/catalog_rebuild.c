// SPDX-License-Identifier: Apache-2.0
// The survivor's logs end at different times, so its catalog may lack splits and merges that its
// replicas have, or show some that they have missed. The replicas hold the data, so their ranges
// win. A range that no replica covers stays a shard of the lost nodes: unavailable, never empty.
//
//   REBUILD  u8 kind | the kept shards, as a delta of a shard map | the order
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_recover.h"
#include "dataplane/base/assert.h"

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

void catalog_rebuild_encode(struct codec_writer *w, const struct catalog_rebuild *self,
                            const struct shard_map *kept) {
    codec_put_u8(w, CATALOG_REBUILD);
    shard_map_encode_delta(kept, 0, w);
    catalog_rebuild_put(w, self);
}

void catalog__rebuild_decode(struct codec_reader *r, struct catalog__rebuild *out) {
    out->shards = shard_map_create();
    if (shard_map_apply_delta(out->shards, r) != STATUS_OK) { codec_fail(r); }
    catalog_rebuild_get(r, &out->order);
    if (out->order.token == 0) { codec_fail(r); }
}

// --- The new shards ---

// Iterates in key order, from NULL.
static const struct shard_descriptor *next_in(const struct shard_map *map,
                                              const struct shard_descriptor *before) {
    return shard_map_at_or_after(map, before != NULL ? bytes_slice(before->end) : SLICE_EMPTY);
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

// Adds each part of the shard's range that the map lacks, with the shard's old members.
static void add_lost_parts(struct shard_map *map, const struct shard_descriptor *shard,
                           uint64_t *next_id) {
    struct bytes *at = shard->start;
    while (slice_compare(bytes_slice(at), bytes_slice(shard->end)) < 0) {
        const struct shard_descriptor *kept = shard_map_at_or_after(map, bytes_slice(at));
        if (kept != NULL && shard_descriptor_contains(kept, bytes_slice(at))) {
            at = kept->end;
            continue;
        }
        struct shard_descriptor lost = *shard;  // keys are borrowed
        lost.start = at;
        lost.merge = SHARD_MERGE_NONE;
        lost.target_count = 0;
        lost.targets_epoch = 0;
        if (kept != NULL && shard_descriptor_overlaps(kept, shard)) { lost.end = kept->start; }
        if (lost.start != shard->start) {
            lost.id.v = (*next_id)++;
            lost.split_off = true;
        }
        lost.epoch += lost.start != shard->start || lost.end != shard->end;
        (void)shard_map_put(map, &lost);
        at = lost.end;
    }
}

// Completes the command's map with the lost ranges and the catalog's group.
static enum status complete(const struct catalog *self, const struct catalog__rebuild *command,
                            uint64_t *out_next_id, struct err *err) {
    uint64_t next_id = self->next_shard;
    size_t valid = 0;
    for (const struct shard_descriptor *it = next_in(command->shards, NULL);
         it != NULL && it->replica_count == 1 && catalog__fits_keyspace(self, it);
         it = next_in(command->shards, it)) {
        valid++;
        if (it->id.v >= next_id) { next_id = it->id.v + 1; }
    }
    if (valid != shard_map_count(command->shards)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "a surviving shard does not match its keyspace");
    }
    next_id += CATALOG_REBUILD_ID_LEAP;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        add_lost_parts(command->shards, &self->shards[i], &next_id);
    }
    catalog_rebuild_keep(command->shards, catalog_shard(self, SHARD_CATALOG),
                         &command->order.recovery);
    if (shard_map_count(command->shards) > CATALOG_SHARDS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "shards: a cluster can have at most %d",
                       CATALOG_SHARDS_MAX);
    }
    *out_next_id = next_id;
    return STATUS_OK;
}

// --- Applying ---

static bool always(const void *ctx, const struct shard_descriptor *shard) {
    (void)ctx;
    (void)shard;
    return true;
}

// Lists a shard that a surviving replica has absorbed without the catalog's knowledge.
static void note_if_absorbed(struct catalog *self, const struct shard_map *shards,
                             const struct shard_descriptor *shard) {
    const struct shard_descriptor *holder = shard_map_find(shards, bytes_slice(shard->start));
    if (holder != NULL && !shard_id_equal(holder->id, shard->id) && holder->epoch > shard->epoch) {
        const struct shard_descriptor absorbed = catalog__tombstone(self, shard);
        catalog__put_absorbed(self, &absorbed);
    }
}

static void replace_shards(struct catalog *self, const struct shard_map *shards) {
    while (self->shard_count > 0) {
        note_if_absorbed(self, shards, &self->shards[self->shard_count - 1]);
        shard_descriptor_deinit(&self->shards[--self->shard_count]);
    }
    // The routing map would refuse a shard that returns to an earlier epoch.
    shard_map_drop(self->map, always, NULL);
    catalog__store_shard(self, shard_map_by_id(shards, SHARD_CATALOG));
    for (const struct shard_descriptor *it = next_in(shards, NULL); it != NULL;
         it = next_in(shards, it)) {
        catalog__store_shard(self, it);
    }
    catalog__prune_absorbed(self);
    self->removals.version = self->version;  // deletes the stored records of dropped shards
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

enum status catalog__apply_rebuild(struct catalog *self, const struct catalog__rebuild *command,
                                   struct err *err) {
    const struct catalog_rebuild *order = &command->order;
    const struct shard_descriptor *group = catalog_shard(self, SHARD_CATALOG);
    if (group != NULL && group->config_epoch >= order->recovery.epoch) { return STATUS_OK; }
    if (group == NULL || order->first_new_node < self->next_node ||
        catalog_node_is_gone(self, order->recovery.survivor)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the recovery request is for a different catalog");
    }
    const enum status st = complete(self, command, &self->next_shard, err);
    if (st != STATUS_OK) { return st; }
    catalog__leap(self, order);
    if (self->cluster_version < CLUSTER_VERSION_REBUILD) {
        self->cluster_version = CLUSTER_VERSION_REBUILD;
    }
    replace_shards(self, command->shards);
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        catalog__detach_homes(self, self->keyspaces[i].id);
    }
    ASSERT(catalog__is_sound(self));
    return STATUS_OK;
}
