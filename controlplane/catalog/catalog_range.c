// SPDX-License-Identifier: Apache-2.0
// A shard's own log decides its splits; the catalog gives out ids and indexes what happened.
//
//   TAKE_ID       u8 kind
//   REPORT_SPLIT  u8 kind | [0 | origin] | varint epoch | the right half as in the entry SPLIT
#include "controlplane/catalog/catalog_range.h"

#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/shard/shard_recovery.h"

void catalog_take_id_encode(struct codec_writer *w) {
    codec_put_u8(w, CATALOG_TAKE_ID);
}

void catalog_report_split_encode(struct codec_writer *w, const struct shard_split *split,
                                 uint64_t epoch, struct shard_origin origin) {
    codec_put_u8(w, CATALOG_REPORT_SPLIT);
    if (origin.term != 0) {
        codec_put_varint(w, 0);
        shard_origin_encode(w, origin);
    }
    codec_put_varint(w, epoch);
    shard_split_encode(w, split);
}

void catalog__report_split_decode(struct codec_reader *r, struct catalog__report_split *out) {
    out->origin = (struct shard_origin){0};
    out->epoch = codec_get_varint(r);
    if (out->epoch == 0) {
        out->origin = shard_origin_decode(r);
        out->epoch = codec_get_varint(r);
    }
    if (shard_split_decode(codec_get_raw(r, codec_remaining(r)), &out->split) != STATUS_OK) {
        codec_fail(r);
    }
}

enum status catalog__apply_take_id(struct catalog *self, uint64_t *out_id, struct err *err) {
    if (self->shard_count >= CATALOG_SPLIT_SHARDS_MAX || self->next_shard >= SHARD_REMNANT_ID_MIN) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "the cluster has %u of at most %d shards; the remainder is reserved for "
                       "splits in progress",
                       self->shard_count, CATALOG_SHARDS_MAX);
    }
    self->version++;
    shard_map_note_version(self->map, self->version);
    *out_id = self->next_shard++;
    return STATUS_OK;
}

enum status catalog__apply_report_split(struct catalog *self,
                                        const struct catalog__report_split *command,
                                        struct err *err) {
    const struct shard_split *split = &command->split;
    if (catalog__descriptor(self, split->right) != NULL) {
        MARK("catalog.split.repeated");
        return STATUS_OK;
    }
    const struct shard_descriptor *held = catalog_shard_holding(self, split->key);
    if (held == NULL || slice_equal(bytes_slice(held->start), split->key) ||
        held->epoch + 1 != command->epoch || split->right.v >= self->next_shard ||
        split->right.v < CATALOG_FIRST_DATA_SHARD) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "split: no shard held the key in the previous epoch, or the id was never assigned");
    }
    if (self->shard_count == CATALOG_SHARDS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "shards: a cluster can have at most %d",
                       CATALOG_SHARDS_MAX);
    }
    struct shard_descriptor halves[2] = {0};
    shard_descriptor_copy(&halves[0], held);
    shard_split_describe(split, command->epoch, bytes_slice(held->end), &halves[1]);
    halves[1].origin = command->origin;
    catalog__drop_stray_learners(self, held, &halves[1]);
    bytes_unref(halves[0].end);
    halves[0].end = bytes_ref(halves[1].start);
    halves[0].epoch = command->epoch;
    halves[0].merge = SHARD_MERGE_NONE;
    // Together the halves cover exactly the keys of the whole.
    ASSERT(slice_compare(bytes_slice(halves[0].start), bytes_slice(halves[1].start)) < 0);
    ASSERT(slice_equal(bytes_slice(halves[1].end), bytes_slice(held->end)));
    ASSERT(halves[1].epoch == held->epoch + 1);
    self->version++;
    for (size_t i = 0; i < 2; i++) {
        halves[i].map_version = self->version;
        const enum status st = catalog__put_shard(self, &halves[i]);
        ASSERT(st == STATUS_OK);
        shard_descriptor_deinit(&halves[i]);
    }
    return STATUS_OK;
}

// The first shards of a keyspace have consecutive ids in the order of their keys, and keep their
// first keys.
struct shard_range catalog_first_range(const struct catalog *self,
                                       const struct shard_descriptor *shard,
                                       uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE]) {
    ASSERT(!shard->split_off);
    struct shard_range range = shard_range_of(shard);
    if (shard->epoch == 1) { return range; }
    ASSERT(range.start.data != NULL);
    const uint32_t keyspace = shard_keyspace_of(range.start);
    const struct shard_descriptor *next =
        catalog__descriptor(self, (struct shard_id){shard->id.v + 1});
    ASSERT(next == NULL || bytes_slice(next->start).data != NULL);
    shard_keyspace_prefix(keyspace + 1, end);
    const bool follows =
        next != NULL && !next->split_off && shard_keyspace_of(bytes_slice(next->start)) == keyspace;
    range.epoch = 1;
    range.end = follows ? bytes_slice(next->start) : slice_make(end, SHARD_KEYSPACE_PREFIX_SIZE);
    return range;
}
