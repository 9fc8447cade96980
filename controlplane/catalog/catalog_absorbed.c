// SPDX-License-Identifier: Apache-2.0
// The list of absorbed shards. Its entries are tombstones: they are stored and sent like any other
// descriptor, and remove the shard wherever they arrive. They are not listed as erased, because a
// node would then delete data that its left replica has yet to absorb.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"

#include <string.h>

static uint32_t position_of(const struct catalog__absorbed *list, struct shard_id id) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, list->count, list->shards[at].id.v < id.v);
    return at;
}

const struct shard_descriptor *catalog_absorbed(const struct catalog *self, struct shard_id id) {
    const struct catalog__absorbed *list = &self->absorbed;
    const uint32_t at = position_of(list, id);
    return at < list->count && shard_id_equal(list->shards[at].id, id) ? &list->shards[at] : NULL;
}

uint32_t catalog_absorbed_count(const struct catalog *self) {
    return self->absorbed.count;
}

const struct shard_descriptor *catalog_absorbed_at(const struct catalog *self, uint32_t position) {
    ASSERT(position < self->absorbed.count);
    return &self->absorbed.shards[position];
}

struct shard_descriptor catalog__tombstone(const struct catalog *self,
                                           const struct shard_descriptor *shard) {
    struct shard_descriptor absorbed = *shard;
    absorbed.merge = SHARD_MERGE_ABSORBED;
    absorbed.map_version = self->version;
    absorbed.target_count = 0;
    absorbed.targets_epoch = 0;
    return absorbed;
}

void catalog__put_absorbed(struct catalog *self, const struct shard_descriptor *shard) {
    ASSERT(shard->merge == SHARD_MERGE_ABSORBED);
    if (catalog_absorbed(self, shard->id) != NULL) { return; }
    struct catalog__absorbed *list = &self->absorbed;
    const uint32_t at = position_of(list, shard->id);
    ARRAY_RESERVE(list->shards, list->count, list->capacity, 16);
    memmove(&list->shards[at + 1], &list->shards[at], (list->count++ - at) * sizeof(*shard));
    list->shards[at] = (struct shard_descriptor){.id = {0}};
    shard_descriptor_copy(&list->shards[at], shard);
}

void catalog__prune_absorbed(struct catalog *self) {
    struct catalog__absorbed *list = &self->absorbed;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct shard_descriptor *shard = &list->shards[i];
        if ((shard->split_off && shard->map_version <= list->forgotten) ||
            catalog_key_is_erased(self, bytes_slice(shard->start)) ||
            catalog_shard(self, shard->id) != NULL) {
            shard_descriptor_deinit(shard);
        } else {
            list->shards[kept++] = *shard;
        }
    }
    list->count = kept;
}

void catalog__limit_absorbed(struct catalog *self) {
    uint32_t count = 0;
    uint64_t oldest = UINT64_MAX;
    for (uint32_t i = 0; i < self->absorbed.count; i++) {
        const struct shard_descriptor *shard = &self->absorbed.shards[i];
        if (!shard->split_off) { continue; }
        count++;
        if (shard->map_version < oldest) { oldest = shard->map_version; }
    }
    if (count <= CATALOG_ABSORBED_SPLITS_MAX) { return; }
    self->absorbed.forgotten = oldest;
    catalog__prune_absorbed(self);
}

uint32_t catalog__descriptor_count(const struct catalog *self) {
    return self->absorbed.count + self->shard_count;
}

const struct shard_descriptor *catalog__descriptor_at(const struct catalog *self,
                                                      uint32_t position) {
    return position < self->absorbed.count
               ? catalog_absorbed_at(self, position)
               : catalog_shard_at(self, position - self->absorbed.count);
}

const struct shard_descriptor *catalog__descriptor(const struct catalog *self, struct shard_id id) {
    const struct shard_descriptor *live = catalog_shard(self, id);
    return live != NULL ? live : catalog_absorbed(self, id);
}
