// SPDX-License-Identifier: Apache-2.0
// u8 format | (u8 kind | slice key | varint topic | position | varint later_ms | slice reason)*
// A delivery follows the reason if the kind has HAS_DELIVERY, and then the state of a RETRY.
#include "txn/command/command_act.h"

#include "txn/command/command_internal.h"

enum { ACTS_FORMAT = 0x24 };  // beside those of command_txn.c
enum { HAS_DELIVERY = 0x80 };

void command_act_encode(struct codec_writer *w, const struct command_act *self) {
    if (w->buf->size == 0) { codec_put_u8(w, ACTS_FORMAT); }
    codec_put_u8(w, (uint8_t)(self->kind | (self->delivery.gateway != 0 ? HAS_DELIVERY : 0)));
    codec_put_slice(w, self->effect.key);
    codec_put_varint(w, self->effect.topic);
    command_position_encode(w, self->effect.position);
    codec_put_varint(w, self->later_ms);
    codec_put_slice(w, self->reason);
    if (self->delivery.gateway != 0) {
        codec_put_u32(w, self->delivery.gateway);
        codec_put_u64(w, self->delivery.subscription);
        codec_put_u32(w, self->delivery.tries);
        codec_put_u8(w, self->delivery.alone);
    }
    if (self->kind == COMMAND_RETRY) { command_retry_encode(w, &self->retry); }
}

static struct command_delivery get_delivery(struct codec_reader *r) {
    struct command_delivery self = {.gateway = codec_get_u32(r)};
    self.subscription = codec_get_u64(r);
    self.tries = codec_get_u32(r);
    self.alone = command__get_bool(r);
    if (self.gateway == 0) { codec_fail(r); }
    return self;
}

bool command_is_acts(struct slice encoded) {
    return encoded.size > 0 && encoded.data[0] == ACTS_FORMAT;
}

struct codec_reader command_acts_open(struct slice encoded) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    if (codec_get_u8(&r) != ACTS_FORMAT) { codec_fail(&r); }
    return r;
}

bool command_acts_next(struct codec_reader *r, struct command_act *out) {
    if (codec_remaining(r) == 0) { return false; }
    const uint8_t kind = codec_get_u8(r);
    *out = (struct command_act){.kind = kind % HAS_DELIVERY};
    if (out->kind < COMMAND_DONE || out->kind >= COMMAND_ACT_KIND_COUNT) { codec_fail(r); }
    out->effect.key = command__get_key(r);
    const uint64_t topic = codec_get_varint(r);
    out->effect.position = command_position_decode(r);
    const uint64_t later_ms = codec_get_varint(r);
    out->reason = codec_get_slice(r, COMMAND_REASON_SIZE_MAX);
    if (kind >= HAS_DELIVERY) { out->delivery = get_delivery(r); }
    if (out->kind == COMMAND_RETRY) { out->retry = command_retry_decode(r); }
    if (topic == 0 || topic > COMMAND_TOPIC_MAX || later_ms > UINT32_MAX) { codec_fail(r); }
    out->effect.topic = (uint32_t)topic;
    out->later_ms = (uint32_t)later_ms;
    return r->status == STATUS_OK;
}

bool command_effect_before(const struct command_effect *a, const struct command_effect *b) {
    const int order = slice_compare(a->key, b->key);
    return (order != 0 ? order : command_position_compare(a->position, b->position)) < 0;
}

enum status command_acts_verify(struct slice encoded) {
    struct codec_reader r = command_acts_open(encoded);
    struct command_effect last = {0};
    uint32_t count = 0;
    uint32_t backs = 0;
    for (struct command_act act; command_acts_next(&r, &act);) {
        if (++count > COMMAND_ACTS_MAX) { return STATUS_CORRUPT; }
        if (act.kind != COMMAND_BACK) { continue; }
        if (++backs > COMMAND_BACKS_MAX || !command_effect_before(&last, &act.effect)) {
            return STATUS_CORRUPT;
        }
        last = act.effect;
    }
    return codec_finish(&r);
}
