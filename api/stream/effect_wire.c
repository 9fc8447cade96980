// SPDX-License-Identifier: Apache-2.0
#include "api/stream/effect_wire.h"

#include "dataplane/base/utf8.h"

#include <stdio.h>
#include <string.h>

enum { EFFECT_OVERHEAD = 80 };

static void put_id(struct proto_writer *w, const struct command_outbox_row *row) {
    char text[2 * sizeof(row->txn.v) + sizeof("-65535")];
    char *at = text;
    for (size_t i = 0; i < sizeof(row->txn.v); i++) {
        *at++ = "0123456789abcdef"[row->txn.v[i] >> 4];
        *at++ = "0123456789abcdef"[row->txn.v[i] & 15];
    }
    (void)snprintf(at, sizeof("-65535"), "-%u", row->emit.ordinal);
    proto_put_bytes(w, 3, slice_from_string(text));
}

void effect_wire_put(struct proto_writer *w, const char *topic,
                     const struct command_outbox_row *row, uint32_t tries) {
    const struct command_emit *emit = &row->emit;
    const size_t size = row->key.size + emit->payload.size;
    const size_t waiting = proto_open(w, 1, size + EFFECT_OVERHEAD);
    const size_t effect = proto_open(w, 1, size);
    proto_put_bytes(w, 1, slice_from_string(topic));
    proto_put_bytes(w, 2, shard_user_key(row->key));
    proto_put_bytes(w, 3, emit->payload);
    for (uint32_t i = 0; i < emit->header_count; i++) {
        const size_t header = proto_open(w, 4, emit->headers[i].value.size);
        proto_put_bytes_always(w, 1, emit->headers[i].name);
        proto_put_bytes_always(w, 2, emit->headers[i].value);
        proto_close(w, header);
    }
    proto_put_fixed64(w, 5, emit->not_before.v);
    proto_close(w, effect);
    char position[COMMAND_POSITION_TEXT_SIZE];
    proto_put_bytes(w, 2, slice_from_string(command_position_format(row->position, position)));
    put_id(w, row);
    proto_put_fixed64(w, 4, row->position.commit.v);
    proto_put_uint(w, 5, tries);
    proto_put_fixed64(w, 6, row->buried.v);
    proto_put_bytes(w, 7, row->reason);
    if (tries == 0) { proto_put_bytes(w, 8, row->periods); }  // both pack little-endian u64
    proto_close(w, waiting);
}

enum status effect_wire_name(struct slice key, struct slice position,
                             uint8_t space[SHARD_KEY_SIZE_MAX], struct command_effect *out,
                             struct err *err) {
    if (key.size == 0 || key.size > SHARD_USER_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the key has %zu bytes; it must be 1 to %d bytes", key.size,
                       SHARD_USER_KEY_SIZE_MAX);
    }
    memcpy(space + SHARD_KEYSPACE_PREFIX_SIZE, key.data, key.size);
    out->key = slice_make(space, SHARD_KEYSPACE_PREFIX_SIZE + key.size);
    if (command_position_parse(position, &out->position)) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "a position must be 20 hex digits");
}

// Cuts a reason behind a whole character: clients refuse a page with a string that is not UTF-8.
static struct slice shorten(struct slice reason) {
    size_t size = 0;
    while (size < reason.size && reason.data[size] != 0) {
        const size_t next = utf8_character(slice_make(reason.data + size, reason.size - size));
        if (next == 0 || size + next > COMMAND_REASON_SIZE_MAX) { break; }
        size += next;
    }
    return slice_make(reason.data, size);
}

enum status effect_wire_answer(struct slice message, const char *topic,
                               uint8_t space[SHARD_KEY_SIZE_MAX], struct command_act *out,
                               struct err *err) {
    enum { TOPIC = 1, KEY, POSITION };
    struct slice ref[POSITION + 1] = {0};
    struct proto_reader r;
    struct proto_reader inner;
    struct proto_field field;
    bool unstarted = false;
    *out = (struct command_act){0};
    proto_reader_init(&inner, SLICE_EMPTY);
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number == 1) { proto_reader_init(&inner, proto_get_bytes(&r, &field)); }
        if (field.number == 2) { out->kind = proto_get_bool(&r, &field) ? COMMAND_DONE : 0; }
        if (field.number == 3) {
            out->kind = COMMAND_LATER;
            out->later_ms = proto_get_uint32(&r, &field);
        }
        if (field.number == 4) { out->kind = COMMAND_REFUSED; }
        if (field.number == 5) { out->kind = proto_get_bool(&r, &field) ? COMMAND_WORKING : 0; }
        if (field.number == 7) { unstarted = proto_get_bool(&r, &field); }
        if (field.number == 8) { out->delivery.tries = proto_get_uint32(&r, &field); }
        if (field.number == 4 || field.number == 6) {
            out->reason = shorten(proto_get_bytes(&r, &field));
        }
    }
    while (proto_next(&inner, &field)) {
        if (field.number <= POSITION) { ref[field.number] = proto_get_bytes(&inner, &field); }
    }
    if (r.status != STATUS_OK || inner.status != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "not a valid protobuf message");
    }
    if (out->kind == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "none of done, later_ms, refused or working is set");
    }
    if (unstarted && out->kind != COMMAND_LATER) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unstarted requires later_ms");
    }
    if (unstarted) { out->kind = COMMAND_UNSTARTED; }
    if (ref[TOPIC].size > 0 && !slice_equal(ref[TOPIC], slice_from_string(topic))) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "its topic is not \"%s\"", topic);
    }
    return effect_wire_name(ref[KEY], ref[POSITION], space, &out->effect, err);
}
