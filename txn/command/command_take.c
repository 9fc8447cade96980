// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_take.h"

#include "txn/command/command_internal.h"

static void put_flags(struct codec_writer *w, bool first, bool second) {
    codec_put_u8(w, (uint8_t)(first | second << 1));
}

static void get_flags(struct codec_reader *r, bool *out_first, bool *out_second) {
    const uint8_t flags = command__get_enum(r, 0, 4);
    *out_first = (flags & 1) != 0;
    *out_second = (flags & 2) != 0;
}

void command_take_encode(struct codec_writer *w, const struct command_take *self) {
    codec_put_u64(w, self->subscription);
    codec_put_varint(w, self->page);
    codec_put_u32(w, self->keyspace);
    codec_put_u32(w, self->topic);
    codec_put_u8(w, (uint8_t)self->kind);
    put_flags(w, self->again, self->reclaims);
    codec_put_u32(w, self->room);
    codec_put_u32(w, self->room_size);
}

enum status command_take_decode(struct slice encoded, struct command_take *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->subscription = codec_get_u64(&r);
    out->page = codec_get_varint(&r);
    out->keyspace = codec_get_u32(&r);
    out->topic = codec_get_u32(&r);
    out->kind = command__get_enum(&r, COMMAND_TAKE_WAIT, COMMAND_TAKE_KIND_COUNT);
    get_flags(&r, &out->again, &out->reclaims);
    out->room = codec_get_u32(&r);
    out->room_size = codec_get_u32(&r);
    if (out->page == 0 || out->topic == 0 || out->topic > COMMAND_TOPIC_MAX ||
        out->room > COMMAND_TAKE_ROOM_MAX || out->room_size > COMMAND_OUTBOX_PAGE_SIZE) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

void command_taken_encode(struct codec_writer *w, const struct command_taken *self) {
    codec_put_u64(w, self->subscription);
    codec_put_varint(w, self->page);
    put_flags(w, self->more, self->reclaim);
    codec_put_raw(w, self->rows);
}

bool command_taken_next(struct codec_reader *rows, struct command_outbox_row *out,
                        uint32_t *out_tries) {
    if (codec_remaining(rows) == 0) { return false; }
    if (!command_outbox_next(rows, out)) { codec_fail(rows); }
    *out_tries = codec_get_u32(rows);
    return rows->status == STATUS_OK;
}

enum status command_taken_decode(struct slice encoded, struct command_taken *out) {
    struct codec_reader r;
    struct command_outbox_row row;
    uint32_t tries;
    codec_reader_init(&r, encoded);
    out->subscription = codec_get_u64(&r);
    out->page = codec_get_varint(&r);
    get_flags(&r, &out->more, &out->reclaim);
    struct codec_reader rest = r;
    out->rows = codec_get_raw(&rest, codec_remaining(&rest));
    while (command_taken_next(&r, &row, &tries)) {}
    return codec_finish(&r);
}
