// SPDX-License-Identifier: Apache-2.0
// The recovery commands that RECOVER_RANGES and REPLACE have superseded. Only old logs hold them.
//
//   RECOVER_SHARD  u8 kind | varint shard | varint epoch | varint config epoch | the lost nodes
//                  | the recovery
//   REBUILD        u8 kind | the kept shards, as a delta of a shard map | the order
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"

// --- RECOVER_SHARD

void catalog__recover_decode(struct codec_reader *r, struct catalog_recover *out) {
    out->shard.v = codec_get_varint(r);
    out->epoch = codec_get_varint(r);
    out->config_epoch = codec_get_varint(r);
    catalog_gone_decode(r, &out->gone);
    shard_recovery_decode(r, &out->recovery);
}

static enum status check_recover(const struct catalog *self, const struct shard_descriptor *shard,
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

enum status catalog__apply_recover(struct catalog *self, const struct catalog_recover *command,
                                   struct err *err) {
    const struct shard_descriptor *shard = catalog_shard(self, command->shard);
    struct bytes *record = shard_recovery_record(&command->recovery);
    const bool repeated =
        shard != NULL && slice_equal(bytes_slice(shard->recovery), bytes_slice(record));
    enum status st = repeated ? STATUS_OK : check_recover(self, shard, command, err);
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

// --- REBUILD
// The survivor's logs end at different times, so its catalog may lack splits and merges that its
// replicas have, or show some that they have missed. The replicas hold the data, so their ranges
// win. A range that no replica covers stays a shard of the lost nodes: unavailable, never empty.

void catalog__rebuild_decode(struct codec_reader *r, struct catalog__rebuild *out) {
    out->shards = shard_map_create();
    if (shard_map_apply_delta(out->shards, r) != STATUS_OK) { codec_fail(r); }
    catalog_rebuild_get(r, &out->order);
    if (out->order.token == 0) { codec_fail(r); }
}

// Iterates in key order, from NULL.
static const struct shard_descriptor *next_in(const struct shard_map *map,
                                              const struct shard_descriptor *before) {
    return shard_map_at_or_after(map, before != NULL ? bytes_slice(before->end) : SLICE_EMPTY);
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
    if (self->cluster_version < 11) { self->cluster_version = 11; }
    replace_shards(self, command->shards);
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        catalog__detach_homes(self, self->keyspaces[i].id);
    }
    ASSERT(catalog__is_sound(self));
    return STATUS_OK;
}
