// SPDX-License-Identifier: Apache-2.0
// emit:    be16 ordinal | u32 topic | varint not_before | slice payload | (slice name, value)*
// consume: u32 topic | be64 commit timestamp | be16 ordinal
#include "txn/command/command_effect.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

// --- Positions ---

int command_position_compare(struct command_position a, struct command_position b) {
    if (hlc_equal(a.commit, b.commit)) { return a.ordinal - b.ordinal; }
    return hlc_before(a.commit, b.commit) ? -1 : 1;
}

void command_position_store(struct command_position self, uint8_t out[COMMAND_POSITION_SIZE]) {
    codec_store_u64(out, __builtin_bswap64(self.commit.v));
    command_emit_renumber(out + sizeof(self.commit.v), self.ordinal);
}

struct command_position command_position_load(const uint8_t from[COMMAND_POSITION_SIZE]) {
    return (struct command_position){{__builtin_bswap64(codec_load_u64(from))},
                                     (uint16_t)(from[8] << 8 | from[9])};
}

void command_position_encode(struct codec_writer *w, struct command_position self) {
    uint8_t bytes[COMMAND_POSITION_SIZE];
    command_position_store(self, bytes);
    codec_put_raw(w, slice_make(bytes, sizeof(bytes)));
}

struct command_position command_position_decode(struct codec_reader *r) {
    const struct slice bytes = codec_get_raw(r, COMMAND_POSITION_SIZE);
    return r->status == STATUS_OK ? command_position_load(bytes.data)
                                  : (struct command_position){0};
}

char *command_position_format(struct command_position self, char out[COMMAND_POSITION_TEXT_SIZE]) {
    (void)snprintf(out, COMMAND_POSITION_TEXT_SIZE, "%016" PRIx64 "%04x", self.commit.v,
                   self.ordinal);
    return out;
}

bool command_position_parse(struct slice text, struct command_position *out) {
    static const char digits[] = "0123456789abcdef0123456789ABCDEF";
    uint8_t bytes[COMMAND_POSITION_SIZE] = {0};
    if (text.size != 2 * sizeof(bytes)) { return false; }
    for (size_t i = 0; i < text.size; i++) {
        const char *digit = memchr(digits, text.data[i], sizeof(digits) - 1);
        if (digit == NULL) { return false; }
        bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | (digit - digits) % 16);
    }
    *out = command_position_load(bytes);
    return true;
}

// --- Emits ---

static uint32_t get_topic(struct codec_reader *r) {
    const uint32_t topic = codec_get_u32(r);
    if (topic == 0 || topic > COMMAND_TOPIC_MAX) { codec_fail(r); }
    return topic;
}

bool command_emit_set_header(struct command_emit *self, struct command_header header) {
    uint32_t at = self->header_count;
    while (at > 0 && slice_compare(self->headers[at - 1].name, header.name) >= 0) {
        at--;
    }
    if (at == self->header_count || !slice_equal(self->headers[at].name, header.name)) {
        if (self->header_count == COMMAND_HEADERS_MAX) { return false; }
        memmove(self->headers + at + 1, self->headers + at,
                (self->header_count - at) * sizeof(header));
        self->header_count++;
    }
    self->headers[at] = header;
    return true;
}

size_t command_emit_headers_size(const struct command_emit *self) {
    size_t size = 0;
    for (uint32_t i = 0; i < self->header_count; i++) {
        size += self->headers[i].name.size + self->headers[i].value.size;
    }
    return size;
}

void command_emit_renumber(uint8_t *encoded, uint16_t ordinal) {
    encoded[0] = (uint8_t)(ordinal >> 8);
    encoded[1] = (uint8_t)ordinal;
}

void command_emit_encode(struct codec_writer *w, const struct command_emit *self) {
    uint8_t ordinal[COMMAND_ORDINAL_SIZE];
    command_emit_renumber(ordinal, self->ordinal);
    codec_put_raw(w, slice_make(ordinal, sizeof(ordinal)));
    codec_put_u32(w, self->topic);
    codec_put_varint(w, self->not_before.v);
    codec_put_slice(w, self->payload);
    for (uint32_t i = 0; i < self->header_count; i++) {
        codec_put_slice(w, self->headers[i].name);
        codec_put_slice(w, self->headers[i].value);
    }
}

enum status command_emit_decode(struct slice encoded, struct command_emit *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    const uint8_t high = codec_get_u8(&r);
    out->ordinal = (uint16_t)(high << 8 | codec_get_u8(&r));
    out->topic = get_topic(&r);
    out->not_before.v = codec_get_varint(&r);
    out->payload = codec_get_slice(&r, COMMAND_EFFECT_PAYLOAD_SIZE_MAX);
    out->header_count = 0;
    while (r.status == STATUS_OK && codec_remaining(&r) > 0 &&
           out->header_count < COMMAND_HEADERS_MAX) {
        struct command_header *header = &out->headers[out->header_count++];
        header->name = codec_get_slice(&r, COMMAND_HEADERS_SIZE_MAX);
        header->value = codec_get_slice(&r, COMMAND_HEADERS_SIZE_MAX);
        if (header > out->headers && slice_compare(header[-1].name, header->name) >= 0) {
            codec_fail(&r);
        }
    }
    if (out->ordinal >= COMMAND_OPS_MAX ||
        command_emit_headers_size(out) > COMMAND_HEADERS_SIZE_MAX) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

// --- Consumes ---

void command_consume_encode(struct codec_writer *w, const struct command_consume *self) {
    codec_put_u32(w, self->topic);
    command_position_encode(w, self->position);
}

enum status command_consume_decode(struct slice encoded, struct command_consume *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->topic = get_topic(&r);
    out->position = command_position_decode(&r);
    return codec_finish(&r);
}

bool command_commit_relays(struct slice commit) {
    uint32_t emits = 0;
    uint32_t consumes = 0;
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        emits += mutation.kind == COMMAND_EMIT;
        consumes += mutation.kind == COMMAND_CONSUME;
    }
    return emits > 0 && emits <= consumes;
}
