// SPDX-License-Identifier: Apache-2.0
// The controller's orders, many in one command. Each item holds a PLACE_SHARD as that is encoded.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"

void catalog_steer_encode(struct codec_writer *w, const struct catalog_steer *self) {
    codec_put_u8(w, CATALOG_STEER_SHARDS);
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        codec_put_varint(w, self->items[i].map_version);
        catalog_place_shard_encode(w, &self->items[i].place);
    }
}

struct catalog_steer *catalog__steer_decode(struct codec_reader *r) {
    struct catalog_steer *out = mem_alloc(sizeof(*out));
    const uint64_t count = codec_get_count(r, 1);
    if (count > CATALOG_STEER_MAX) { codec_fail(r); }
    for (; out->count < count && r->status == STATUS_OK; out->count++) {
        out->items[out->count].map_version = codec_get_varint(r);
        if (codec_get_u8(r) != CATALOG_PLACE_SHARD) { codec_fail(r); }
        catalog__place_shard_decode(r, &out->items[out->count].place);
    }
    return out;
}

void catalog__apply_steer(struct catalog *self, const struct catalog_steer *command) {
    const uint64_t before = self->version;
    bool changed = false;
    for (uint32_t i = 0; i < command->count; i++) {
        const struct catalog_steer_item *item = &command->items[i];
        const struct shard_descriptor *shard = catalog__shard(self, item->place.shard);
        if (shard == NULL ||
            (shard->map_version != item->map_version && !MUTANT(DRIVER_UNGUARDED))) {
            continue;
        }
        self->version = before;  // all shards of the command get one version
        catalog__steer_shard(self, shard, &item->place);
        changed = changed || self->version != before;
    }
    self->version = before + changed;
}
