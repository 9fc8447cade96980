// SPDX-License-Identifier: Apache-2.0
// A read of keys over several shards: a part has the keys of one shard, and the answer has the rows
// in the order of the request.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_read_partial.h"

#include <string.h>

static uint32_t part_of(struct gateway_read *read, const struct shard_descriptor *shard) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        if (shard_id_equal(read->parts[i].shard, shard->id)) { return i; }
    }
    (void)gateway__read_add_part(read, shard);
    return read->part_count - 1;
}

// The keys of the request, grouped by part.
static void group_keys(struct gateway_read *read) {
    read->keys = mem_realloc(read->keys, read->key_count * sizeof(*read->keys));
    uint32_t next[COMMAND_READ_KEYS_MAX];
    struct command_read_reader reader;
    for (uint32_t i = 0; i < read->part_count; i++) {
        next[i] = read->parts[i].key_at;
    }
    enum status st = command_read_open(&reader, read->call->payload);
    for (uint32_t i = 0; st == STATUS_OK && i < read->key_count; i++) {
        st = command_read_next(&reader, &read->keys[next[read->key_parts[i]]++]);
    }
    ASSERT(st == STATUS_OK);
}

// Which key lies where. UNAVAILABLE: in no shard that the map knows; CORRUPT.
static enum status split(struct gateway_read *read) {
    struct command_read_reader reader;
    enum status st = command_read_open(&reader, read->call->payload);
    if (st != STATUS_OK) { return st; }
    read->snapshot = reader.snapshot;
    read->key_count = reader.key_count;
    for (uint32_t i = 0; i < reader.key_count; i++) {
        struct slice key;
        st = command_read_next(&reader, &key);
        if (st != STATUS_OK) { return st; }
        const struct shard_descriptor *descriptor = shard_map_find(read->gateway->config.map, key);
        if (descriptor == NULL && gateway__read_add_hole(read) == NULL) {
            return STATUS_UNAVAILABLE;
        }
        const uint32_t part = descriptor != NULL ? part_of(read, descriptor) : read->part_count - 1;
        read->parts[part].key_count++;
        read->key_parts[i] = (uint16_t)part;
    }
    uint32_t at = 0;
    for (uint32_t i = 0; i < read->part_count; i++) {
        read->parts[i].key_at = at;
        at += read->parts[i].key_count;
    }
    group_keys(read);
    return STATUS_OK;
}

static bool next_row(struct gateway_read_part *part, struct command_row *out) {
    return codec_remaining(&part->rows_left) > 0 &&
           command_read_row_decode(&part->rows_left, out) == STATUS_OK;
}

static void open_rows(struct gateway_read *read) {
    for (uint32_t i = 0; i < read->part_count; i++) {
        codec_reader_init(&read->parts[i].rows_left, buf_slice(&read->parts[i].rows));
    }
}

static enum status join_rows(struct gateway_read *read, struct codec_writer *w) {
    open_rows(read);
    for (uint32_t i = 0; i < read->key_count; i++) {
        struct command_row row;
        struct gateway_read_part *part = &read->parts[read->key_parts[i]];
        if (read->has_gaps) { codec_put_u8(w, part->failure != 0); }
        if (part->failure != 0) {
            row = (struct command_row){.found = false};
        } else if (!next_row(part, &row)) {
            return STATUS_CORRUPT;
        }
        command_read_row_encode(w, &row);
        if (w->status != STATUS_OK || w->buf->size > COMMAND_READ_SIZE_MAX) {
            return STATUS_RESOURCE_EXHAUSTED;
        }
    }
    return STATUS_OK;
}

static bool same_versions(struct gateway_read_part *part, struct slice now) {
    struct codec_reader r;
    codec_reader_init(&r, now);
    codec_reader_init(&part->rows_left, buf_slice(&part->rows));
    for (uint32_t i = 0; i < part->key_count; i++) {
        struct command_row was;
        struct command_row is;
        if (!next_row(part, &was) || command_read_row_decode(&r, &is) != STATUS_OK) {
            return false;
        }
        if (!hlc_equal(was.version, is.version)) { return false; }
    }
    return true;
}

static void drop_rows(struct gateway_read_part *part) {
    struct gateway_read *read = part->read;
    fair_pool_release(read->gateway->row_pool, read->owner, part->rows.size);
    read->charged -= part->rows.size;
    gateway__buf_trim(&part->rows);
}

static enum status take(struct gateway_read_part *part, struct slice payload) {
    struct gateway_read *read = part->read;
    if (read->round == GATEWAY_READ_VALIDATE) {
        read->changed = read->changed || !same_versions(part, payload);
        return STATUS_OK;
    }
    struct fair_pool *pool = read->gateway->row_pool;
    // A retry cannot help a read that is too large by itself.
    if (!participant_may_wait(pool, read->owner, payload.size)) {
        return read->charged + payload.size > COMMAND_READ_SIZE_MAX ? STATUS_RESOURCE_EXHAUSTED
                                                                    : STATUS_OVERLOADED;
    }
    const enum status st = buf_append(&part->rows, payload);
    fair_pool_charge(pool, read->owner, part->rows.size);
    read->charged += part->rows.size;
    return st;
}

static void encode(struct gateway_read_part *part, const struct command_snapshot *snapshot,
                   struct codec_writer *w) {
    const struct command_read request = {*snapshot, part->key_count,
                                         &part->read->keys[part->key_at]};
    // The new rows may be charged to the same pool before they arrive.
    if (part->read->round != GATEWAY_READ_VALIDATE) { drop_rows(part); }
    command_read_encode(w, &request);
    part->call.kind = COMMAND_READ;
    part->call.key = request.keys[0];
}

static bool may_expire_by(const struct gateway_read_part *part, struct hlc_ts time) {
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, buf_slice(&part->rows));
    while (codec_remaining(&r) > 0 && command_read_row_decode(&r, &row) == STATUS_OK) {
        if (row.expires.v != 0 && !hlc_before(time, row.expires)) { return true; }
    }
    return false;
}

// Spans only the requested keys: the caller may have no grant for the shard's boundaries.
static void put_gap(const struct gateway_read_part *part, struct codec_writer *w) {
    const struct slice *keys = &part->read->keys[part->key_at];
    struct slice low = keys[0];
    struct slice high = keys[0];
    for (uint32_t i = 1; i < part->key_count; i++) {
        if (slice_compare(keys[i], low) < 0) { low = keys[i]; }
        if (slice_compare(keys[i], high) > 0) { high = keys[i]; }
    }
    uint8_t end[SHARD_KEY_SIZE_MAX + 1];
    memcpy(end, high.data, high.size);
    end[high.size] = 0;
    gateway__part_put_gap(part, low, slice_make(end, high.size + 1), w);
}

const struct gateway_read_shape gateway__read_keys = {.split = split,
                                                      .encode = encode,
                                                      .take = take,
                                                      .join = join_rows,
                                                      .may_expire_by = may_expire_by,
                                                      .put_gap = put_gap};
