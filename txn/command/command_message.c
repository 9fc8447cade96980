// SPDX-License-Identifier: Apache-2.0
// The envelope between a gateway and a replica. Fields that one side leaves empty cost a byte each;
// a layout per kind was rejected, since the payload dwarfs them and one layout has one test.
#include "dataplane/base/assert.h"
#include "txn/command/command_internal.h"

void command_certificate_encode(struct codec_writer *w, const struct command_certificate *self) {
    codec_put_u8(w, (uint8_t)self->method);
    codec_put_varint(w, self->shard.v);
    codec_put_varint(w, self->config_epoch);
    codec_put_varint(w, self->term);
    codec_put_varint(w, self->index);
    codec_put_u64(w, self->timestamp.v);
    codec_put_u64(w, self->closed.v);
}

enum status command_certificate_decode(struct codec_reader *r, struct command_certificate *out) {
    struct command_certificate certificate = {0};
    certificate.method =
        (enum command_method)command__get_enum(r, COMMAND_METHOD_NONE, COMMAND_METHOD_COUNT);
    certificate.shard.v = codec_get_varint(r);
    certificate.config_epoch = codec_get_varint(r);
    certificate.term = codec_get_varint(r);
    certificate.index = codec_get_varint(r);
    certificate.timestamp.v = codec_get_u64(r);
    certificate.closed.v = codec_get_u64(r);
    if (certificate.method != COMMAND_METHOD_NONE && certificate.shard.v == 0) { codec_fail(r); }
    if (r->status == STATUS_OK) { *out = certificate; }
    return r->status;
}

enum { REQUEST_PRIVILEGED = 1, REQUEST_TAKES_FLOOR = 2, REQUEST_PUBLISHES = 4 };
enum { REQUEST_BACKGROUND = 8, REQUEST_FLAGS = 15 };

void command_request_encode(struct codec_writer *w, const struct command_request *self) {
    ASSERT(self->boot != 0 && self->sequence != 0);
    ASSERT(self->kind >= COMMAND_COMMIT && self->kind < COMMAND_KIND_COUNT);
    ASSERT(self->shard.v != 0);
    codec_put_u64(w, self->id);
    codec_put_u64(w, self->boot);
    codec_put_varint(w, self->sequence);
    codec_put_u8(w, (uint8_t)self->kind);
    codec_put_varint(w, self->shard.v);
    codec_put_varint(w, self->epoch);
    codec_put_u64(w, self->hlc.v);
    codec_put_varint(w, self->budget_us);
    codec_put_slice(w, self->payload);
    const uint8_t flags = (uint8_t)((self->privileged ? REQUEST_PRIVILEGED : 0) |
                                    (self->order.takes_floor ? REQUEST_TAKES_FLOOR : 0) |
                                    (self->order.publishes ? REQUEST_PUBLISHES : 0) |
                                    (self->is_background ? REQUEST_BACKGROUND : 0));
    if (flags != 0) { codec_put_u8(w, flags); }
}

enum status command_request_decode(struct slice encoded, struct command_request *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    struct command_request request = {0};
    request.id = codec_get_u64(&r);
    request.boot = codec_get_u64(&r);
    request.sequence = codec_get_varint(&r);
    request.kind = (enum command_kind)command__get_enum(&r, COMMAND_COMMIT, COMMAND_KIND_COUNT);
    request.shard.v = codec_get_varint(&r);
    request.epoch = codec_get_varint(&r);
    request.hlc.v = codec_get_u64(&r);
    request.budget_us = codec_get_varint(&r);
    request.payload = codec_get_slice(&r, COMMAND_PAYLOAD_SIZE_MAX);
    if (codec_remaining(&r) > 0) {
        const uint8_t flags = codec_get_u8(&r);
        if (flags == 0 || flags > REQUEST_FLAGS) { codec_fail(&r); }
        request.privileged = (flags & REQUEST_PRIVILEGED) != 0;
        request.order.takes_floor = (flags & REQUEST_TAKES_FLOOR) != 0;
        request.order.publishes = (flags & REQUEST_PUBLISHES) != 0;
        request.is_background = (flags & REQUEST_BACKGROUND) != 0;
    }
    const bool catalog_kind = request.kind == COMMAND_CATALOG;
    if (request.boot == 0 || request.sequence == 0 || request.shard.v == 0 ||
        catalog_kind != shard_id_equal(request.shard, SHARD_CATALOG)) {
        codec_fail(&r);
    }
    const enum status st = codec_finish(&r);
    if (st == STATUS_OK) { *out = request; }
    return st;
}

static bool has_bounds(const struct command_bounds *bounds) {
    return (bounds->watermark.v | bounds->unchanged_until.v | bounds->expiry.v) != 0;
}

// Bounds begin with a zero byte, which waits never do.
static void put_bounds(struct codec_writer *w, const struct command_bounds *bounds) {
    codec_put_u8(w, 0);
    codec_put_u64(w, bounds->watermark.v);
    codec_put_u64(w, bounds->unchanged_until.v);
    codec_put_varint(w, bounds->expiry.v);
}

static void get_bounds(struct codec_reader *r, struct command_bounds *out) {
    struct codec_reader ahead = *r;
    if (codec_remaining(r) == 0 || codec_get_u8(&ahead) != 0) { return; }
    *r = ahead;
    out->watermark.v = codec_get_u64(r);
    out->unchanged_until.v = codec_get_u64(r);
    out->expiry.v = codec_get_varint(r);
    if (!has_bounds(out)) { codec_fail(r); }
}

// What only reads over several shards say comes last, and is left out of all other responses.
// Behind it stand any bounds, and then the waits of a request that took long.
void command_response_encode(struct codec_writer *w, const struct command_response *self) {
    ASSERT_IF(self->uncertain.v != 0, self->contact.v != 0 && self->payload.size == 0);
    codec_put_u64(w, self->id);
    codec_put_u8(w, (uint8_t)self->status);
    codec_put_u64(w, self->hlc.v);
    command_certificate_encode(w, &self->certificate);
    codec_put_varint(w, self->leader.v);
    codec_put_varint(w, self->leader_term);
    codec_put_slice(w, self->descriptors);
    codec_put_slice(w, self->detail);
    codec_put_slice(w, self->payload);
    const bool waited = command_waits_us(&self->waits) > 0;
    if (self->contact.v == 0 && !waited && !has_bounds(&self->bounds)) { return; }
    codec_put_u64(w, self->contact.v);
    codec_put_varint(w, self->uncertain.v);
    if (has_bounds(&self->bounds)) { put_bounds(w, &self->bounds); }
    if (waited) { command_waits_encode(w, &self->waits); }
}

enum status command_response_decode(struct slice encoded, struct command_response *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    struct command_response response = {0};
    response.id = codec_get_u64(&r);
    response.status = (enum status)command__get_enum(&r, STATUS_OK, STATUS_COUNT);
    response.hlc.v = codec_get_u64(&r);
    if (command_certificate_decode(&r, &response.certificate) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    const uint64_t leader = codec_get_varint(&r);
    if (leader > UINT32_MAX) { codec_fail(&r); }
    response.leader.v = (uint32_t)leader;
    response.leader_term = codec_get_varint(&r);
    response.descriptors = codec_get_slice(&r, COMMAND_DESCRIPTORS_SIZE_MAX);
    response.detail = codec_get_slice(&r, ERR_MESSAGE_SIZE);
    response.payload = codec_get_slice(&r, COMMAND_PAYLOAD_SIZE_MAX);
    if (r.status == STATUS_OK && codec_remaining(&r) > 0) {
        response.contact.v = codec_get_u64(&r);
        response.uncertain.v = codec_get_varint(&r);
        get_bounds(&r, &response.bounds);
        const bool rows = response.uncertain.v != 0 && response.payload.size > 0;
        const bool waited = r.status == STATUS_OK && codec_remaining(&r) > 0;
        if (waited) { command_waits_decode(&r, &response.waits); }
        const bool has_more = waited || has_bounds(&response.bounds);
        const bool idle = response.contact.v == 0 && (!has_more || response.uncertain.v != 0);
        if (idle || rows) { codec_fail(&r); }
    }
    const enum status st = codec_finish(&r);
    if (st == STATUS_OK) { *out = response; }
    return st;
}
