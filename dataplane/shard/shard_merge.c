// SPDX-License-Identifier: Apache-2.0
//   CEDE    0x33 | u64 GC threshold of the left shard
//   ABSORB  0x34 | u64 right shard | u64 index | u64 term
#include "dataplane/shard/shard_range.h"

enum { CEDE_FORMAT = 0x33, ABSORB_FORMAT = 0x34, CEDE_SIZE = 1 + 8, ABSORB_SIZE = 1 + 3 * 8 };

static bool is_cede(struct slice payload) {
    return payload.size == CEDE_SIZE && payload.data[0] == CEDE_FORMAT;
}

static bool is_absorb(struct slice payload) {
    return payload.size == ABSORB_SIZE && payload.data[0] == ABSORB_FORMAT;
}

bool shard_is_merge(struct slice payload) {
    return is_cede(payload) || is_absorb(payload);
}

struct slice shard_cede_encode(struct hlc_ts left_gc, uint8_t out[SHARD_MERGE_ENTRY_SIZE_MAX]) {
    out[0] = CEDE_FORMAT;
    codec_store_u64(out + 1, left_gc.v);
    return slice_make(out, CEDE_SIZE);
}

bool shard_cede_decode(struct slice payload, struct hlc_ts *out_left_gc) {
    if (!is_cede(payload)) { return false; }
    out_left_gc->v = codec_load_u64(payload.data + 1);
    return true;
}

struct slice shard_absorb_encode(const struct shard_absorb *self,
                                 uint8_t out[SHARD_MERGE_ENTRY_SIZE_MAX]) {
    out[0] = ABSORB_FORMAT;
    codec_store_u64(out + 1, self->right.v);
    codec_store_u64(out + 9, self->index);
    codec_store_u64(out + 17, self->term);
    return slice_make(out, ABSORB_SIZE);
}

bool shard_absorb_decode(struct slice payload, struct shard_absorb *out) {
    if (!is_absorb(payload)) { return false; }
    *out = (struct shard_absorb){{codec_load_u64(payload.data + 1)},
                                 codec_load_u64(payload.data + 9),
                                 codec_load_u64(payload.data + 17)};
    return true;
}

bool shard_range_has_absorbed(const struct shard_range *self, const struct shard_range *other) {
    return other->epoch != 0 && other->epoch < self->epoch &&
           shard_range_splits_at(self, other->start);
}
