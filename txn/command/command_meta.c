// SPDX-License-Identifier: Apache-2.0
//   [0 | varint mod revision] | varint create revision | varint version | varint lease
//
// A create revision of zero needs a version of zero, so the optional prefix is unambiguous.
// The metadata is stored beside the value, so code that only needs the bytes can ignore it.
#include "txn/command/command_meta.h"

#include "dataplane/base/minmax.h"

bool command_meta_is_valid(const struct command_meta *self) {
    return self->create_revision >= 0 && self->version >= 0 && self->mod_revision >= 0 &&
           (self->create_revision == 0) == (self->version == 0) &&
           (self->mod_revision == 0 || self->version != 0);
}

struct slice command_meta_store(const struct command_meta *self,
                                uint8_t out[COMMAND_META_SIZE_MAX]) {
    size_t size = 0;
    if (self->mod_revision != 0) {
        out[size++] = 0;
        size += codec_store_varint(out + size, (uint64_t)self->mod_revision);
    }
    size += codec_store_varint(out + size, (uint64_t)self->create_revision);
    size += codec_store_varint(out + size, (uint64_t)self->version);
    size += codec_store_varint(out + size, (uint64_t)self->lease);
    return slice_make(out, size);
}

struct command_meta command_meta_decode(struct codec_reader *r) {
    struct command_meta meta = {0};
    meta.create_revision = (int64_t)codec_get_varint(r);
    meta.version = (int64_t)codec_get_varint(r);
    if (meta.create_revision == 0 && meta.version != 0) {
        meta.mod_revision = meta.version;
        meta.create_revision = (int64_t)codec_get_varint(r);
        meta.version = (int64_t)codec_get_varint(r);
    }
    meta.lease = (int64_t)codec_get_varint(r);
    if (!command_meta_is_valid(&meta)) { codec_fail(r); }
    return meta;
}

struct command_meta command_meta_of(struct slice meta) {
    struct codec_reader r;
    codec_reader_init(&r, meta);
    const struct command_meta decoded = command_meta_decode(&r);
    return codec_finish(&r) == STATUS_OK ? decoded : (struct command_meta){0};
}

struct command_meta command_meta_next(struct command_meta before, struct command_meta put,
                                      struct hlc_ts commit) {
    if (put.version != 0) { return put; }
    if (before.version == 0) {
        const int64_t revision = command_revision_of(commit);
        return (struct command_meta){revision > 0 ? revision : 1, 1, .lease = put.lease};
    }
    const int64_t version = before.version < INT64_MAX ? before.version + 1 : INT64_MAX;
    return (struct command_meta){before.create_revision, version, .lease = put.lease};
}

int64_t command_revision_of(struct hlc_ts ts) {
    const struct hlc_ts epoch = hlc_from_wall(COMMAND_REVISION_EPOCH_US);
    return hlc_before(ts, epoch) ? 0 : (int64_t)((ts.v - epoch.v) >> COMMAND_REVISION_SHIFT);
}

struct hlc_ts command_revision_ts(int64_t revision) {
    const uint64_t steps =
        revision < 0 ? 0 : min_u64((uint64_t)revision, (uint64_t)command_revision_of(HLC_MAX));
    return (struct hlc_ts){hlc_from_wall(COMMAND_REVISION_EPOCH_US).v +
                           (steps << COMMAND_REVISION_SHIFT)};
}

struct slice command_reserved_start(uint32_t keyspace, uint8_t out[COMMAND_RESERVED_SIZE]) {
    shard_keyspace_prefix(keyspace, out);
    out[SHARD_KEYSPACE_PREFIX_SIZE] = 0xFF;
    out[SHARD_KEYSPACE_PREFIX_SIZE + 1] = 0xFF;
    return slice_make(out, COMMAND_RESERVED_SIZE);
}

struct slice command_visible_end(uint32_t keyspace, struct slice end,
                                 uint8_t out[COMMAND_RESERVED_SIZE]) {
    if (!shard_has_records(keyspace)) { return end; }
    const struct slice reserved = command_reserved_start(keyspace, out);
    return end.size > 0 && slice_compare(end, reserved) < 0 ? end : reserved;
}
