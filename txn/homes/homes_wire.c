// SPDX-License-Identifier: Apache-2.0
// Encoding: u8 kind | u32 source | u32 target | u64 session | the fields of the kind, in order.
#include "txn/crdt/crdt.h"
#include "txn/homes/homes_internal.h"

void homes_row_encode(struct codec_writer *w, const struct homes_row *self) {
    codec_put_slice(w, self->key);
    crdt_vector_encode(w, &self->news);
    codec_put_slice(w, self->state);
}

bool homes_row_next(struct codec_reader *rows, struct homes_row *out) {
    if (codec_remaining(rows) == 0) { return false; }
    out->key = codec_get_slice(rows, SHARD_USER_KEY_SIZE_MAX);
    if (out->key.size == 0) { codec_fail(rows); }
    crdt_vector_decode(rows, &out->news);
    out->state = codec_get_slice(rows, SHARD_VALUE_SIZE_MAX);
    return rows->status == STATUS_OK;
}

void homes_message_encode(struct codec_writer *w, const struct homes_message *self) {
    codec_put_u8(w, (uint8_t)self->kind);
    codec_put_u32(w, self->source);
    codec_put_u32(w, self->target);
    codec_put_u64(w, self->session);
    if (self->kind == HOMES_SUBSCRIBE) {
        codec_put_u8(w, self->subscribe.scan);
        codec_put_varint(w, self->subscribe.received);
        codec_put_varint(w, self->subscribe.joined);
        crdt_vector_encode(w, &self->subscribe.vector);
        codec_put_slice(w, self->subscribe.start);
    } else if (self->kind == HOMES_PAGE) {
        codec_put_varint(w, self->page.number);
        codec_put_u8(w, self->page.scan);
        codec_put_u64(w, self->page.after.v);
        codec_put_u64(w, self->page.at.v);
        codec_put_slice(w, self->page.start);
        codec_put_slice(w, self->page.end);
        codec_put_slice(w, self->page.progress);
        codec_put_raw(w, self->page.rows);
    } else if (self->kind == HOMES_BORROW) {
        codec_put_slice(w, self->borrow.key);
        codec_put_u64(w, (uint64_t)self->borrow.needed);
        codec_put_u64(w, (uint64_t)self->borrow.received);
    }
}

static bool get_bool(struct codec_reader *r) {
    const uint8_t value = codec_get_u8(r);
    if (value > 1) { codec_fail(r); }
    return value == 1;
}

static void get_page(struct codec_reader *r, struct homes_page *out) {
    out->number = codec_get_varint(r);
    out->scan = get_bool(r);
    out->after.v = codec_get_u64(r);
    out->at.v = codec_get_u64(r);
    out->start = codec_get_slice(r, SHARD_USER_KEY_SIZE_MAX);
    out->end = codec_get_slice(r, SHARD_USER_KEY_SIZE_MAX);
    out->progress = codec_get_slice(r, SHARD_VALUE_SIZE_MAX);
    struct crdt_progress progress = {0};
    if (crdt_progress_load(&progress, out->progress, 0, out->at) != STATUS_OK ||
        hlc_equal(out->at, HLC_MAX) ||
        (out->end.size > 0 && slice_compare(out->start, out->end) >= 0)) {
        codec_fail(r);
    }
    crdt_progress_deinit(&progress);
    struct codec_reader rest = *r;
    out->rows = codec_get_raw(&rest, codec_remaining(&rest));
    out->row_count = 0;
    for (struct homes_row row; homes_row_next(r, &row); out->row_count++) {
        struct crdt state;
        if (crdt_decode(row.state, &state) != STATUS_OK) { codec_fail(r); }
        crdt_deinit(&state);
    }
}

enum status homes_message_decode(struct slice encoded, struct homes_message *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->kind = (enum homes_message_kind)codec_get_u8(&r);
    out->source = codec_get_u32(&r);
    out->target = codec_get_u32(&r);
    out->session = codec_get_u64(&r);
    if (out->kind >= HOMES_MESSAGE_KIND_COUNT || !shard_is_home(out->source) ||
        !shard_is_home(out->target) || out->source == out->target) {
        return STATUS_CORRUPT;
    }
    if (out->kind == HOMES_SUBSCRIBE) {
        out->subscribe.scan = get_bool(&r);
        out->subscribe.received = codec_get_varint(&r);
        out->subscribe.joined = codec_get_varint(&r);
        crdt_vector_decode(&r, &out->subscribe.vector);
        out->subscribe.start = codec_get_slice(&r, SHARD_USER_KEY_SIZE_MAX);
    } else if (out->kind == HOMES_PAGE) {
        get_page(&r, &out->page);
    } else if (out->kind == HOMES_BORROW) {
        out->borrow.key = codec_get_slice(&r, SHARD_USER_KEY_SIZE_MAX);
        out->borrow.needed = (int64_t)codec_get_u64(&r);
        out->borrow.received = (int64_t)codec_get_u64(&r);
        if (out->borrow.key.size == 0 || out->borrow.needed <= 0) { codec_fail(&r); }
    }
    return codec_finish(&r);
}
