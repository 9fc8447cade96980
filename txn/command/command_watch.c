// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_watch.h"

#include "txn/command/command_internal.h"

enum { WATCH_OLD_VALUES = 1, WATCH_EXPIRATIONS = 2, WATCH_MODE_SHIFT = 2, WATCH_ON_DEMAND = 0x80 };
enum { PAGE_HAS_GAP = 0x40, PAGE_HAS_EXPIRY = 0x80 };

int command_place_compare(struct command_place a, struct command_place b) {
    if (!hlc_equal(a.ts, b.ts)) { return hlc_before(a.ts, b.ts) ? -1 : 1; }
    if (a.key.size == 0 || b.key.size == 0) { return (a.key.size == 0) - (b.key.size == 0); }
    return slice_compare(a.key, b.key);
}

void command_place_encode(struct codec_writer *w, struct command_place place) {
    codec_put_u64(w, place.ts.v);
    codec_put_slice(w, place.key);
}

struct command_place command_place_decode(struct codec_reader *r) {
    const struct hlc_ts ts = {codec_get_u64(r)};
    return (struct command_place){ts, codec_get_slice(r, SHARD_KEY_SIZE_MAX)};
}

void command_watch_encode(struct codec_writer *w, const struct command_watch *self) {
    codec_put_u64(w, self->feed);
    codec_put_varint(w, self->number);
    codec_put_varint(w, self->shard.v);
    codec_put_slice(w, self->start);
    codec_put_slice(w, self->end);
    command_place_encode(w, self->after);
    codec_put_varint(w, self->need.v);
    codec_put_u32(w, self->page_size);
    codec_put_u8(w, (uint8_t)((self->old_values ? WATCH_OLD_VALUES : 0U) |
                              (self->expirations ? WATCH_EXPIRATIONS : 0U) |
                              (self->on_demand ? WATCH_ON_DEMAND : 0U) |
                              self->mode << WATCH_MODE_SHIFT));
}

enum status command_watch_decode(struct slice encoded, struct command_watch *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->feed = codec_get_u64(&r);
    out->number = codec_get_varint(&r);
    out->shard.v = codec_get_varint(&r);
    out->start = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->end = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->after = command_place_decode(&r);
    out->need.v = codec_get_varint(&r);
    out->page_size = codec_get_u32(&r);
    const uint8_t flags = codec_get_u8(&r);
    out->old_values = (flags & WATCH_OLD_VALUES) != 0;
    out->expirations = (flags & WATCH_EXPIRATIONS) != 0;
    out->on_demand = (flags & WATCH_ON_DEMAND) != 0;
    out->mode = (enum command_watch_mode)((flags & ~WATCH_ON_DEMAND) >> WATCH_MODE_SHIFT);
    if (out->mode >= COMMAND_WATCH_MODE_COUNT || out->number == 0 ||
        out->shard.v <= SHARD_CATALOG.v || out->page_size > COMMAND_WATCH_PAGE_SIZE ||
        slice_compare(out->start, out->end) >= 0) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

void command_changes_encode(struct codec_writer *w, const struct command_changes *self) {
    codec_put_u64(w, self->feed);
    codec_put_varint(w, self->number);
    codec_put_u8(w, (uint8_t)(self->state | (self->next_expiry.v != 0 ? PAGE_HAS_EXPIRY : 0) |
                              (self->gap.before.v != 0 ? PAGE_HAS_GAP : 0)));
    if (self->next_expiry.v != 0) { codec_put_u64(w, self->next_expiry.v); }
    if (self->gap.before.v != 0) {
        codec_put_u64(w, self->gap.after.v);
        codec_put_u64(w, self->gap.before.v);
    }
    command_place_encode(w, self->next);
    codec_put_raw(w, self->rows);
}

void command_change_begin(struct codec_writer *w, struct slice key, bool expired) {
    if (expired) { codec_put_slice(w, SLICE_EMPTY); }
    codec_put_slice(w, key);
}

bool command_change_next(struct codec_reader *rows, struct command_change *out) {
    if (codec_remaining(rows) == 0) { return false; }
    struct codec_reader marked = *rows;
    out->expired = codec_get_slice(&marked, SHARD_KEY_SIZE_MAX).size == 0;
    if (out->expired) { *rows = marked; }
    out->key = command__get_key(rows);
    return command_read_row_decode(rows, &out->now) == STATUS_OK &&
           command_read_row_decode(rows, &out->old) == STATUS_OK;
}

enum status command_changes_decode(struct slice encoded, struct command_changes *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->feed = codec_get_u64(&r);
    out->number = codec_get_varint(&r);
    const uint8_t state = codec_get_u8(&r);
    out->state = (enum command_changes_state)(state & ~(PAGE_HAS_EXPIRY | PAGE_HAS_GAP));
    if (out->state >= COMMAND_CHANGES_STATE_COUNT) { codec_fail(&r); }
    out->next_expiry.v = (state & PAGE_HAS_EXPIRY) != 0 ? codec_get_u64(&r) : 0;
    out->gap = (struct command_gap){0};
    if ((state & PAGE_HAS_GAP) != 0) {
        out->gap.after.v = codec_get_u64(&r);
        out->gap.before.v = codec_get_u64(&r);
        if (out->gap.after.v == 0 || out->gap.before.v == 0) { codec_fail(&r); }
    }
    out->next = command_place_decode(&r);
    struct codec_reader rest = r;
    out->rows = codec_get_raw(&rest, codec_remaining(&rest));
    out->latest = HLC_ZERO;
    for (struct command_change change; command_change_next(&r, &change);) {
        if (hlc_before(change.now.version, out->latest)) { codec_fail(&r); }
        if (change.expired && change.now.found) { codec_fail(&r); }
        out->latest = change.now.version;
    }
    if (hlc_before(out->next.ts, out->latest) || hlc_equal(out->next.ts, HLC_MAX)) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}
