// SPDX-License-Identifier: Apache-2.0
// The request begins with a snapshot as every read does. It is always the present: effects have no
// versions.
#include "txn/command/command_outbox.h"

#include "txn/command/command_internal.h"

#include <string.h>

enum { ROW_NONE, ROW_WAITING, ROW_DEAD, ROW_KIND_COUNT };
enum { PERIODS_MARK = 0xFE, RETRY_MARK = 0xFF };
enum { PERIODS_SIZE_MAX = COMMAND_OUTBOX_PERIODS_MAX * COMMAND_OUTBOX_PERIOD_SIZE };
_Static_assert(COMMAND_OPS_MAX >> 8 < PERIODS_MARK, "no emit starts with a mark");

static void put_place(struct codec_writer *w, struct command_outbox_place place) {
    codec_put_slice(w, place.key);
    command_position_encode(w, place.after);
}

static struct command_outbox_place get_place(struct codec_reader *r) {
    const struct slice key = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    return (struct command_outbox_place){key, command_position_decode(r)};
}

enum status command_outbox_check(const struct command_outbox *self, struct err *err) {
    if (self->limit == 0 || self->limit > COMMAND_OUTBOX_EFFECTS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "limit is %u; expected 1 to %d", self->limit,
                       COMMAND_OUTBOX_EFFECTS_MAX);
    }
    return command__at(command__range_check(self->from.key, self->end, err), "range", 0, err);
}

void command_outbox_encode(struct codec_writer *w, const struct command_outbox *self) {
    command__snapshot_encode(w, &(struct command_snapshot){.consistency = COMMAND_STRONG});
    codec_put_u32(w, self->topic);
    put_place(w, self->from);
    codec_put_slice(w, self->end);
    codec_put_u32(w, self->limit);
    codec_put_u8(w, self->ready);
}

enum status command_outbox_decode(struct slice encoded, struct command_outbox *out) {
    struct codec_reader r;
    struct command_snapshot snapshot = {0};
    codec_reader_init(&r, encoded);
    command__snapshot_decode(&r, &snapshot);
    out->topic = codec_get_u32(&r);
    out->from = get_place(&r);
    out->end = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->limit = codec_get_u32(&r);
    out->ready = command__get_bool(&r);
    if (snapshot.consistency != COMMAND_STRONG || snapshot.at.v != 0 ||
        command_outbox_check(out, NULL) != STATUS_OK) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

enum status command_outbox_record_decode(struct slice record, bool dead,
                                         struct command_outbox_row *out) {
    struct codec_reader r;
    codec_reader_init(&r, record);
    out->buried.v = dead ? codec_get_u64(&r) : 0;
    out->reason = dead ? codec_get_slice(&r, COMMAND_REASON_SIZE_MAX) : SLICE_EMPTY;
    const struct slice id = codec_get_raw(&r, sizeof(out->txn.v));
    if (r.status != STATUS_OK) { return r.status; }
    memcpy(out->txn.v, id.data, id.size);
    out->retry = (struct command_retry){0};
    struct codec_reader ahead = r;
    if (codec_get_u8(&ahead) == RETRY_MARK) {
        r = ahead;
        out->retry = command_retry_decode(&r);
    }
    ahead = r;
    out->tail = codec_get_raw(&ahead, codec_remaining(&ahead));
    out->periods = SLICE_EMPTY;
    ahead = r;
    if (codec_get_u8(&ahead) == PERIODS_MARK) {
        r = ahead;
        out->periods = codec_get_slice(&r, PERIODS_SIZE_MAX);
        if (out->periods.size == 0 || out->periods.size % COMMAND_OUTBOX_PERIOD_SIZE != 0) {
            codec_fail(&r);
        }
    }
    out->encoded_emit = codec_get_raw(&r, codec_remaining(&r));
    return r.status == STATUS_OK ? command_emit_decode(out->encoded_emit, &out->emit) : r.status;
}

// LIMIT: a full list merges its two oldest periods. A restore to a time between them then takes the
// message for pending.
void command_outbox_periods_encode(struct codec_writer *w, const struct command_outbox_row *dead,
                                   struct hlc_ts since) {
    uint8_t all[PERIODS_SIZE_MAX + COMMAND_OUTBOX_PERIOD_SIZE];
    const size_t size = dead->periods.size;
    if (size > 0) { memcpy(all, dead->periods.data, size); }
    codec_store_u64(all + size, since.v);
    codec_store_u64(all + size + sizeof(since.v), dead->buried.v);
    const size_t dropped = size == PERIODS_SIZE_MAX ? COMMAND_OUTBOX_PERIOD_SIZE : 0;
    memmove(all + dropped, all, sizeof(since.v));
    codec_put_u8(w, PERIODS_MARK);
    codec_put_slice(w, slice_make(all + dropped, size + COMMAND_OUTBOX_PERIOD_SIZE - dropped));
}

void command_outbox_retry_encode(struct codec_writer *w, struct txn_id txn,
                                 const struct command_retry *retry) {
    codec_put_raw(w, slice_make(txn.v, sizeof(txn.v)));
    codec_put_u8(w, RETRY_MARK);
    command_retry_encode(w, retry);
}

void command_outbox_row_encode(struct codec_writer *w, const struct command_effect *effect,
                               struct slice record) {
    codec_put_u8(w, effect->topic >= COMMAND_TOPIC_DEAD ? ROW_DEAD : ROW_WAITING);
    put_place(w, (struct command_outbox_place){effect->key, effect->position});
    codec_put_slice(w, record);
}

void command_outbox_end_encode(struct codec_writer *w, struct command_outbox_place next) {
    codec_put_u8(w, ROW_NONE);
    put_place(w, next);
}

bool command_outbox_next(struct codec_reader *r, struct command_outbox_row *out) {
    const uint8_t kind = command__get_enum(r, ROW_NONE, ROW_KIND_COUNT);
    if (kind == ROW_NONE) { return false; }
    out->key = command__get_key(r);
    out->position = command_position_decode(r);
    const struct slice record = codec_get_slice(r, COMMAND_OUTBOX_PAGE_SIZE);
    if (command_outbox_record_decode(record, kind == ROW_DEAD, out) != STATUS_OK) { codec_fail(r); }
    return r->status == STATUS_OK;
}

enum status command_outbox_end_decode(struct codec_reader *r,
                                      struct command_outbox_place *out_next) {
    *out_next = get_place(r);
    if (out_next->key.size > 0 && out_next->key.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        codec_fail(r);
    }
    return codec_finish(r);
}
