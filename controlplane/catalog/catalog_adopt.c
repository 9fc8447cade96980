// SPDX-License-Identifier: Apache-2.0
// The node that plans a recovery chooses the shards. The catalog checks that they fit together.
//
//   RECOVER_RANGES  u8 kind | the lost nodes | u64 digest of the shards that are replaced
//                   | the new shards, as a delta of a shard map
//   REPLACE         u8 kind | the whole catalog, as a delta
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_recover.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"

uint64_t catalog_shard_next(const struct catalog *self) {
    return self->next_shard;
}

// Iterates in key order, from NULL.
static const struct shard_descriptor *next_in(const struct shard_map *map,
                                              const struct shard_descriptor *before) {
    if (before != NULL && before->end->size == 0) { return NULL; }
    return shard_map_at_or_after(map, before != NULL ? bytes_slice(before->end) : SLICE_EMPTY);
}

static bool is_replaced(const struct shard_descriptor *shard, const struct shard_map *by) {
    const struct shard_descriptor *other = shard_map_at_or_after(by, bytes_slice(shard->start));
    return other != NULL && shard_descriptor_overlaps(shard, other);
}

// --- Adopting shards ---

static bool is_covered(const struct shard_descriptor *shard, const struct shard_map *by) {
    struct slice at = bytes_slice(shard->start);
    while (slice_compare(at, bytes_slice(shard->end)) < 0) {
        const struct shard_descriptor *part = shard_map_find(by, at);
        if (part == NULL) { return false; }
        at = bytes_slice(part->end);
    }
    return true;
}

static bool fits(const struct catalog *self, const struct shard_map *shards) {
    size_t valid = 0;
    for (const struct shard_descriptor *it = next_in(shards, NULL);
         it != NULL && catalog__fits_keyspace(self, it); it = next_in(shards, it)) {
        valid++;
    }
    bool covers = valid == shard_map_count(shards);
    for (uint32_t i = 0; i < self->shard_count && covers; i++) {
        covers = !is_replaced(&self->shards[i], shards) || is_covered(&self->shards[i], shards);
    }
    return covers;
}

enum status catalog_adopt_shards(struct catalog *self, const struct shard_map *shards,
                                 struct err *err) {
    if (!fits(self, shards)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the shards do not match their keyspace");
    }
    size_t count = shard_map_count(shards);
    for (uint32_t i = 0; i < self->shard_count; i++) {
        count += !is_replaced(&self->shards[i], shards);
    }
    if (count > CATALOG_SHARDS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "shards: a cluster can have at most %d",
                       CATALOG_SHARDS_MAX);
    }
    self->version++;
    // A tombstone removes a shard from every copy of the catalog, and then its replicas.
    for (uint32_t i = self->shard_count; i > 0; i--) {
        const struct shard_descriptor *old = &self->shards[i - 1];
        if (!is_replaced(old, shards) || shard_map_by_id(shards, old->id) != NULL) { continue; }
        const struct shard_descriptor tombstone = catalog__tombstone(self, old);
        catalog__store_shard(self, &tombstone);
    }
    for (const struct shard_descriptor *it = next_in(shards, NULL); it != NULL;
         it = next_in(shards, it)) {
        ASSERT(it->start != NULL);
        const uint32_t keyspace = shard_keyspace_of(bytes_slice(it->start));
        self->next_shard = max_u64(self->next_shard, it->id.v + 1);
        catalog__store_shard(self, it);
        if (shard_recovery_is_pending(it, &(struct shard_recovery){0})) {
            catalog__detach_homes(self, keyspace);
        }
        self->removals.version = self->version;  // deletes the stored records of revived shards
    }
    catalog__prune_absorbed(self);
    ASSERT(catalog__is_sound(self));
    return STATUS_OK;
}

// --- RECOVER_RANGES ---

// Targets may change: the placement controller reacts to the fence of another recovery.
static uint64_t digest_of_replaced(const struct catalog *self, const struct shard_map *shards) {
    uint64_t digest = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        const struct shard_descriptor *old = &self->shards[i];
        if (!is_replaced(old, shards)) { continue; }
        digest = hash64_u64(hash64_u64(digest ^ old->id.v) ^ old->epoch) ^ old->config_epoch;
        digest = hash64(bytes_slice(old->recovery), digest);
    }
    for (const struct shard_descriptor *it = next_in(shards, NULL); it != NULL;
         it = next_in(shards, it)) {
        if (it->id.v >= self->next_shard) { return digest ^ self->next_shard; }
    }
    return digest;
}

void catalog_recover_ranges_encode(struct codec_writer *w, const struct catalog *catalog,
                                   const struct catalog_gone *gone,
                                   const struct shard_map *shards) {
    codec_put_u8(w, CATALOG_RECOVER_RANGES);
    catalog_gone_encode(w, gone);
    codec_put_u64(w, digest_of_replaced(catalog, shards));
    shard_map_encode_delta(shards, 0, w);
}

void catalog__recover_ranges_decode(struct codec_reader *r, struct catalog__recover_ranges *out) {
    catalog_gone_decode(r, &out->gone);
    out->digest = codec_get_u64(r);
    out->shards = shard_map_create();
    if (shard_map_apply_delta(out->shards, r) != STATUS_OK) { codec_fail(r); }
}

static enum status check_survivors(const struct catalog *self,
                                   const struct catalog__recover_ranges *command, struct err *err) {
    struct shard_recovery order;
    for (const struct shard_descriptor *it = next_in(command->shards, NULL); it != NULL;
         it = next_in(command->shards, it)) {
        if (!shard_recovery_is_pending(it, &order)) { continue; }
        if (catalog_node(self, order.survivor) == NULL ||
            catalog_gone_has(self, &command->gone, order.survivor)) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "the shard cannot be recovered from node %u", order.survivor.v);
        }
        const enum status st = catalog_home_recovery_check(self, it, err);
        if (st != STATUS_OK) { return st; }
    }
    return STATUS_OK;
}

enum status catalog__apply_recover_ranges(struct catalog *self,
                                          const struct catalog__recover_ranges *command,
                                          struct err *err) {
    struct shard_recovery order;
    const struct shard_descriptor *first = next_in(command->shards, NULL);
    while (first != NULL && !shard_recovery_is_pending(first, &order)) {
        first = next_in(command->shards, first);
    }
    if (first == NULL) { return err_set(err, STATUS_INVALID_ARGUMENT, "no shard is recovered"); }
    const struct shard_descriptor *held = catalog_shard(self, first->id);
    if (held != NULL && slice_equal(bytes_slice(held->recovery), bytes_slice(first->recovery))) {
        return STATUS_OK;
    }
    enum status st = catalog_gone_check(self, &command->gone, err);
    if (st == STATUS_OK && digest_of_replaced(self, command->shards) != command->digest) {
        st = err_set(err, STATUS_FAILED_PRECONDITION, "the shard was modified concurrently");
    }
    if (st == STATUS_OK) { st = check_survivors(self, command, err); }
    if (st == STATUS_OK) { st = catalog_adopt_shards(self, command->shards, err); }
    if (st == STATUS_OK) { catalog__fence_gone(self, &command->gone, &order); }
    return st;
}

// --- REPLACE ---

void catalog_begin_generation(struct catalog *self, const struct catalog_rebuild *order,
                              struct shard_id largest_shard) {
    self->next_shard = max_u64(self->next_shard, largest_shard.v + 1) + CATALOG_REBUILD_ID_LEAP;
    catalog__leap(self, order);
    catalog__legacy_upgrade(self);
    self->removals.version = self->version;
    struct shard_map *group = shard_map_create();
    catalog_rebuild_keep(group, catalog_shard(self, SHARD_CATALOG), &order->recovery);
    catalog__store_shard(self, shard_map_by_id(group, SHARD_CATALOG));
    shard_map_destroy(group);
}

void catalog_replace_encode(struct codec_writer *w, const struct catalog *catalog) {
    codec_put_u8(w, CATALOG_REPLACE);
    catalog_encode_delta(catalog, 0, w);
}

enum status catalog__apply_replace(struct catalog *self, struct slice delta, struct err *err) {
    struct catalog *next = catalog_create();
    enum status st = catalog_apply_delta(next, delta);
    if (st != STATUS_OK || catalog__legacy_predates_replace(next) ||
        catalog_shard(next, SHARD_CATALOG) == NULL || !catalog__is_sound(next)) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "cannot decode the new catalog");
    } else if (catalog_generation(next->version) > catalog_generation(self->version)) {
        catalog__assign(self, next);
    }
    catalog_destroy(next);
    return st;
}
