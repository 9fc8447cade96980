// SPDX-License-Identifier: Apache-2.0
// Effect and EffectRef from the wire. They name their topic, so they are decoded once the request's
// keyspace is known.
#include "api/data/data_internal.h"
#include "dataplane/base/utf8.h"
#include "txn/command/command_effect.h"

#include <stdio.h>
#include <string.h>

// The year 2001. What lies below is a time in another unit.
#define EARLIEST_US UINT64_C(1000000000000000)

struct effect {
    struct command_mutation *mutation;
    uint32_t place;
    struct slice topic;
    bool may_be_resent;
    bool crowded;              // it has too many headers
    struct command_emit emit;  // a consume has its position in `payload`: both are field 3
    char field[DATA_FIELD_SIZE];
};

static const char *field_of(struct effect *self, const char *part) {
    (void)snprintf(self->field, sizeof(self->field), "mutations[%u].%s.%s", self->place,
                   self->mutation->kind == COMMAND_EMIT ? "emit" : "consume", part);
    return self->field;
}

static bool take_header(struct effect *self, struct slice message) {
    struct command_header header = {SLICE_EMPTY, SLICE_EMPTY};
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number == 1) { header.name = proto_get_bytes(&r, &field); }
        if (field.number == 2) { header.value = proto_get_bytes(&r, &field); }
    }
    self->crowded = self->crowded || !command_emit_set_header(&self->emit, header);
    return r.status == STATUS_OK;
}

static bool take_fields(struct effect *self) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, self->mutation->value);
    while (proto_next(&r, &field)) {
        if (field.number == 1) { self->topic = proto_get_bytes(&r, &field); }
        if (field.number == 2) { self->mutation->key = proto_get_bytes(&r, &field); }
        if (field.number == 3) { self->emit.payload = proto_get_bytes(&r, &field); }
        if (self->mutation->kind != COMMAND_EMIT) { continue; }
        if (field.number == 4 && !take_header(self, proto_get_bytes(&r, &field))) { return false; }
        if (field.number == 5) { self->emit.not_before.v = proto_get_fixed64(&r, &field); }
    }
    return r.status == STATUS_OK;
}

static bool is_text(struct slice bytes) {
    return bytes.size == 0 || (memchr(bytes.data, 0, bytes.size) == NULL && utf8_is_valid(bytes));
}

static enum status put_emit(struct effect *self, struct codec_writer *w,
                            struct data_refusal *refusal) {
    const struct command_emit *emit = &self->emit;
    const enum status invalid = STATUS_INVALID_ARGUMENT;
    if (emit->payload.size > COMMAND_EFFECT_PAYLOAD_SIZE_MAX) {
        return data__refuse(refusal, invalid, field_of(self, "payload"),
                            COMMAND_EFFECT_PAYLOAD_SIZE_MAX,
                            "the payload has %zu bytes; at most %d are allowed", emit->payload.size,
                            COMMAND_EFFECT_PAYLOAD_SIZE_MAX);
    }
    if (self->crowded) {
        return data__too_many(refusal, field_of(self, "headers"), COMMAND_HEADERS_MAX);
    }
    if (command_emit_headers_size(emit) > COMMAND_HEADERS_SIZE_MAX) {
        return data__refuse(refusal, invalid, field_of(self, "headers"), COMMAND_HEADERS_SIZE_MAX,
                            "the headers have %zu bytes; at most %d are allowed",
                            command_emit_headers_size(emit), COMMAND_HEADERS_SIZE_MAX);
    }
    for (uint32_t i = 0; i < emit->header_count; i++) {
        if (is_text(emit->headers[i].name) && is_text(emit->headers[i].value)) { continue; }
        return data__refuse(refusal, invalid, field_of(self, "headers"), 0,
                            "headers must be UTF-8 without NUL characters");
    }
    if (emit->not_before.v != 0 && hlc_wall_us(emit->not_before) < EARLIEST_US) {
        return data__refuse(refusal, invalid, field_of(self, "not_before"), 0,
                            "must be a timestamp (microseconds since 1970, times 4096)");
    }
    command_emit_encode(w, emit);
    return STATUS_OK;
}

static enum status put_consume(struct effect *self, struct codec_writer *w,
                               struct data_refusal *refusal) {
    struct command_consume consume = {.topic = self->emit.topic};
    if (!command_position_parse(self->emit.payload, &consume.position)) {
        return data__refuse(
            refusal, STATUS_INVALID_ARGUMENT, field_of(self, "position"), 0,
            "a position must be 20 hex digits, as printed by `lightcone outbox show`");
    }
    command_consume_encode(w, &consume);
    return STATUS_OK;
}

static enum status decode(struct effect *self, struct data_scratch *scratch, uint32_t keyspace,
                          struct data_refusal *refusal) {
    struct command_mutation *mutation = self->mutation;
    if (!take_fields(self)) { return data__garbage(refusal); }
    if (mutation->key.size == 0 || mutation->key.size > SHARD_USER_KEY_SIZE_MAX) {
        return data__check_key(mutation->key, field_of(self, "key"), refusal);
    }
    self->emit.topic = directory_find_topic(scratch->directory, keyspace, self->topic);
    if (self->emit.topic == 0 && directory_is_stale(scratch->directory)) {
        return data__refuse(
            refusal, STATUS_UNAVAILABLE, NULL, 0,
            "this node does not know the topic, but its catalog may be out of date");
    }
    // Only the leader knows whether the commit was applied before its topic was deleted.
    if (self->emit.topic == 0 && self->may_be_resent) {
        self->emit.topic = directory_topic_placeholder(scratch->directory, keyspace);
    }
    if (self->emit.topic == 0) {
        struct err err;
        (void)err_not_found(&err, "topic", self->topic);
        return data__refuse(refusal, err.status, field_of(self, "topic"), 0,
                            "%s; create it with `lightcone outbox topics create`", err.message);
    }
    struct codec_writer w;
    const size_t at = scratch->merges.size;
    codec_writer_init(&w, &scratch->merges);
    const enum status st =
        (mutation->kind == COMMAND_EMIT ? put_emit : put_consume)(self, &w, refusal);
    mutation->value = slice_make((const uint8_t *)at, scratch->merges.size - at);
    if (w.status == STATUS_OK) { return st; }
    return data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
}

enum status data__decode_effects(struct data_scratch *scratch, uint32_t keyspace, uint32_t count,
                                 bool may_be_resent, struct data_refusal *refusal) {
    uint16_t emits = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!command_is_of_effect(scratch->mutations[i].kind)) { continue; }
        struct effect effect = {
            .mutation = &scratch->mutations[i], .place = i, .may_be_resent = may_be_resent};
        if (effect.mutation->kind == COMMAND_EMIT) { effect.emit.ordinal = emits++; }
        const enum status st = decode(&effect, scratch, keyspace, refusal);
        if (st != STATUS_OK) { return st; }
    }
    return STATUS_OK;
}
