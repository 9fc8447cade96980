// SPDX-License-Identifier: Apache-2.0
// The entry SPLIT:
//
//   u8 0x30 | varint right | slice key | varint first leader | varint count | (varint node, u8
//   role)*
#include "dataplane/shard/shard_range.h"

enum { SPLIT_FORMAT = 0x30, MEMBER_SIZE_MIN = 2 };

bool shard_is_split(struct slice payload) {
    return payload.size > 0 && payload.data[0] == SPLIT_FORMAT;
}

void shard_split_encode(struct codec_writer *w, const struct shard_split *self) {
    codec_put_u8(w, SPLIT_FORMAT);
    codec_put_varint(w, self->right.v);
    codec_put_slice(w, self->key);
    codec_put_varint(w, self->first_leader.v);
    codec_put_varint(w, self->member_count);
    for (uint32_t i = 0; i < self->member_count; i++) {
        codec_put_varint(w, self->members[i].node.v);
        codec_put_u8(w, (uint8_t)self->members[i].role);
    }
}

static struct node_id get_node(struct codec_reader *r) {
    const uint64_t v = codec_get_varint(r);
    if (v == 0 || v > UINT32_MAX) { codec_fail(r); }
    return (struct node_id){(uint32_t)v};
}

static bool has_sound_members(const struct shard_split *self) {
    bool votes = false;
    for (uint32_t i = 0; i < self->member_count; i++) {
        const struct shard_target *member = &self->members[i];
        if (member->role != SHARD_VOTER && member->role != SHARD_LEARNER) { return false; }
        for (uint32_t k = 0; k < i; k++) {
            if (node_id_equal(self->members[k].node, member->node)) { return false; }
        }
        votes = votes || member->role == SHARD_VOTER;
    }
    return votes;
}

enum status shard_split_decode(struct slice payload, struct shard_split *out) {
    struct codec_reader r;
    struct shard_split split = {0};
    codec_reader_init(&r, payload);
    if (codec_get_u8(&r) != SPLIT_FORMAT) { return STATUS_CORRUPT; }
    split.right.v = codec_get_varint(&r);
    split.key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    split.first_leader = get_node(&r);
    const uint64_t count = codec_get_count(&r, MEMBER_SIZE_MIN);
    if (count > SHARD_REPLICAS_MAX) { return STATUS_CORRUPT; }
    for (; split.member_count < count; split.member_count++) {
        split.members[split.member_count].node = get_node(&r);
        split.members[split.member_count].role = (enum shard_role)codec_get_u8(&r);
    }
    if (codec_finish(&r) != STATUS_OK || split.right.v <= SHARD_CATALOG.v ||
        split.right.v >= SHARD_SPLIT_ID_MAX || split.key.size <= SHARD_KEYSPACE_PREFIX_SIZE ||
        !has_sound_members(&split)) {
        return STATUS_CORRUPT;
    }
    *out = split;
    return STATUS_OK;
}

void shard_split_describe(const struct shard_split *self, uint64_t epoch, struct slice end,
                          struct shard_descriptor *out) {
    *out = (struct shard_descriptor){.id = self->right,
                                     .start = bytes_copy(self->key),
                                     .end = bytes_copy(end),
                                     .epoch = epoch,
                                     .config_epoch = 1,
                                     .leader = self->first_leader,
                                     .replica_count = self->member_count,
                                     .split_off = true};
    for (uint32_t i = 0; i < self->member_count; i++) {
        out->replicas[i] = (struct shard_replica){
            .node = self->members[i].node, .role = self->members[i].role, .incarnation = 1};
    }
}

bool shard_split_take_members(struct shard_split *self, const struct shard_descriptor *from) {
    if (from->replica_count > SHARD_REPLICAS_MAX || shard_descriptor_is_joint(from)) {
        return false;
    }
    self->member_count = from->replica_count;
    for (uint32_t i = 0; i < from->replica_count; i++) {
        self->members[i] = (struct shard_target){from->replicas[i].node, from->replicas[i].role};
    }
    return has_sound_members(self);
}

bool shard_range_overlaps(const struct shard_range *a, const struct shard_range *b) {
    return a->epoch != 0 && b->epoch != 0 && shard_before_end(a->start, b->end) &&
           shard_before_end(b->start, a->end);
}

bool shard_range_splits_at(const struct shard_range *self, struct slice key) {
    return slice_compare(self->start, key) < 0 && shard_before_end(key, self->end);
}
