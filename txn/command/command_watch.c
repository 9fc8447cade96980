// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_watch.h"

#include "txn/command/command_internal.h"

int command_place_compare(struct command_place a, struct command_place b) {
    if (!hlc_equal(a.ts, b.ts)) { return hlc_before(a.ts, b.ts) ? -1 : 1; }
    if (a.key.size == 0 || b.key.size == 0) { return (a.key.size == 0) - (b.key.size == 0); }
    return slice_compare(a.key, b.key);
}

static void put_place(struct codec_writer *w, struct command_place place) {
    codec_put_u64(w, place.ts.v);
    codec_put_slice(w, place.key);
}

static struct command_place get_place(struct codec_reader *r) {
    const struct hlc_ts ts = {codec_get_u64(r)};
    return (struct command_place){ts, codec_get_slice(r, SHARD_KEY_SIZE_MAX)};
}

void command_watch_encode(struct codec_writer *w, const struct command_watch *self) {
    codec_put_u64(w, self->feed);
    codec_put_varint(w, self->number);
    codec_put_varint(w, self->shard.v);
    codec_put_slice(w, self->start);
    codec_put_slice(w, self->end);
    put_place(w, self->after);
    codec_put_varint(w, self->need.v);
    codec_put_u32(w, self->page_size);
    codec_put_u8(w, self->old_values);
}

enum status command_watch_decode(struct slice encoded, struct command_watch *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->feed = codec_get_u64(&r);
    out->number = codec_get_varint(&r);
    out->shard.v = codec_get_varint(&r);
    out->start = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->end = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->after = get_place(&r);
    out->need.v = codec_get_varint(&r);
    out->page_size = codec_get_u32(&r);
    out->old_values = command__get_bool(&r);
    if (out->number == 0 || out->shard.v <= SHARD_CATALOG.v ||
        out->page_size > COMMAND_WATCH_PAGE_SIZE || slice_compare(out->start, out->end) >= 0) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

void command_changes_encode(struct codec_writer *w, const struct command_changes *self) {
    codec_put_u64(w, self->feed);
    codec_put_varint(w, self->number);
    codec_put_u8(w, (uint8_t)self->state);
    put_place(w, self->next);
    codec_put_raw(w, self->rows);
}

bool command_change_next(struct codec_reader *rows, struct command_change *out) {
    if (codec_remaining(rows) == 0) { return false; }
    out->key = command__get_key(rows);
    return command_read_row_decode(rows, &out->now) == STATUS_OK &&
           command_read_row_decode(rows, &out->old) == STATUS_OK;
}

enum status command_changes_decode(struct slice encoded, struct command_changes *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->feed = codec_get_u64(&r);
    out->number = codec_get_varint(&r);
    out->state = command__get_enum(&r, COMMAND_CHANGES_SERVED, COMMAND_CHANGES_STATE_COUNT);
    out->next = get_place(&r);
    struct codec_reader rest = r;
    out->rows = codec_get_raw(&rest, codec_remaining(&rest));
    out->latest = HLC_ZERO;
    for (struct command_change change; command_change_next(&r, &change);) {
        if (hlc_before(change.now.version, out->latest)) { codec_fail(&r); }
        out->latest = change.now.version;
    }
    if (hlc_before(out->next.ts, out->latest) || hlc_equal(out->next.ts, HLC_MAX)) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}
