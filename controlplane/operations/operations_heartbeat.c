// SPDX-License-Identifier: Apache-2.0
// A heartbeat is the node's health, then three lists, each behind its count. The load and the
// affinity may follow, and after them the obstacles to splits and the controller's moves. Follower
// reads come last, if there are any.
#include "controlplane/operations/operations_heartbeat.h"

#include <string.h>

enum { PERCENT_MAX = 100, HUNDREDTHS = 100 };
// An encrypted node exists only from CLUSTER_VERSION_ENCRYPTION on, so no older node sees this bit.
enum { IS_ENCRYPTED = 0x40 };
_Static_assert((int)OPERATIONS_FAULT_COUNT <= (int)IS_ENCRYPTED, "they share a number");

static void encode_load(struct codec_writer *w, const struct operations_heartbeat *self) {
    codec_put_varint(w, self->load.busy);
    codec_put_varint(w, self->load.requests);
    codec_put_varint(w, self->load.led_rate);
    for (uint32_t i = 0; i < self->size_count; i++) {
        codec_put_varint(w, self->sizes[i].rate);
        codec_put_varint(w, self->sizes[i].size);
        codec_put_varint(w, self->sizes[i].epoch);
    }
}

static void encode_affinity(struct codec_writer *w, const struct operations_heartbeat *self) {
    codec_put_varint(w, self->load_split.v);
    for (uint32_t i = 0; i < self->size_count; i++) {
        codec_put_varint(w, self->sizes[i].partner.v);
        for (uint32_t k = 0; k < HEAT_CLASS_COUNT; k++) {
            codec_put_varint(w, (uint64_t)(self->sizes[i].rates[k] * HUNDREDTHS + 0.5));
        }
    }
}

static void encode_moves(struct codec_writer *w, const struct operations_heartbeat *self) {
    codec_put_varint(w, self->move_count);
    for (uint32_t i = 0; i < self->move_count; i++) {
        const struct operations_move *move = &self->moves[i];
        codec_put_varint(w, move->shard.v);
        codec_put_varint(w, move->config_epoch);
        codec_put_varint(w, move->cause);
        codec_put_varint(w, move->from.v);
        codec_put_varint(w, move->to.v);
        codec_put_varint(w, move->from_percent);
        codec_put_varint(w, move->to_percent);
    }
    for (uint32_t i = 0; i < self->size_count; i++) {
        codec_put_varint(w, 2 * (uint64_t)self->sizes[i].obstacle + self->sizes[i].awaits_split);
    }
}

static void encode_follower_reads(struct codec_writer *w, const struct operations_heartbeat *self) {
    codec_put_varint(w, self->follower_read_count);
    for (uint32_t i = 0; i < self->follower_read_count; i++) {
        codec_put_varint(w, self->follower_reads[i].shard.v);
        codec_put_varint(w, self->follower_reads[i].requests);
    }
}

void operations_heartbeat_encode(struct codec_writer *w, const struct operations_heartbeat *self) {
    codec_put_varint(w, self->health.boot);
    codec_put_varint(w, self->health.free_percent);
    codec_put_varint(w, self->health.fault | (self->health.is_encrypted != 0 ? IS_ENCRYPTED : 0));
    codec_put_varint(w, self->health.leads);
    codec_put_varint(w, self->health.movable);
    codec_put_varint(w, self->health.replicas);
    codec_put_varint(w, self->heard_count);
    for (uint32_t i = 0; i < self->heard_count; i++) {
        codec_put_varint(w, self->heard[i].node.v);
        codec_put_varint(w, self->heard[i].ago_ms);
    }
    codec_put_varint(w, self->size_count);
    for (uint32_t i = 0; i < self->size_count; i++) {
        codec_put_varint(w, self->sizes[i].shard.v);
        codec_put_varint(w, self->sizes[i].mib);
    }
    codec_put_varint(w, self->step_count);
    for (uint32_t i = 0; i < self->step_count; i++) {
        codec_put_varint(w, self->steps[i].shard.v);
        codec_put_slice(w, slice_from_string(self->steps[i].text));
    }
    if (self->has_load) {
        encode_load(w, self);
        encode_affinity(w, self);
        if (self->has_moves) { encode_moves(w, self); }
        if (self->has_moves && self->follower_read_count > 0) { encode_follower_reads(w, self); }
    }
}

static uint32_t get_up_to(struct codec_reader *r, uint32_t max) {
    const uint64_t value = codec_get_varint(r);
    if (value <= max) { return (uint32_t)value; }
    codec_fail(r);
    return 0;
}

static void decode_fault(struct codec_reader *r, struct operations_health *out) {
    const uint64_t both = codec_get_varint(r);
    const uint64_t fault = both & ~(uint64_t)IS_ENCRYPTED;
    if (fault >= OPERATIONS_FAULT_COUNT) { codec_fail(r); }
    out->fault = r->status == STATUS_OK ? (enum operations_fault)fault : OPERATIONS_HEALTHY;
    out->is_encrypted = (both & IS_ENCRYPTED) != 0;
}

static void decode_load(struct codec_reader *r, struct operations_heartbeat *out) {
    out->load.busy = get_up_to(r, INT32_MAX);
    out->load.requests = get_up_to(r, INT32_MAX);
    out->load.led_rate = get_up_to(r, INT32_MAX);
    for (uint32_t i = 0; i < out->size_count; i++) {
        out->sizes[i].rate = get_up_to(r, INT32_MAX);
        out->sizes[i].size = codec_get_varint(r);
        out->sizes[i].epoch = codec_get_varint(r);
    }
}

static void decode_affinity(struct codec_reader *r, struct operations_heartbeat *out) {
    out->load_split.v = codec_get_varint(r);
    for (uint32_t i = 0; i < out->size_count; i++) {
        out->sizes[i].partner.v = codec_get_varint(r);
        for (uint32_t k = 0; k < HEAT_CLASS_COUNT; k++) {
            out->sizes[i].rates[k] = (double)codec_get_varint(r) / HUNDREDTHS;
        }
    }
}

static void decode_moves(struct codec_reader *r, struct operations_heartbeat *out) {
    out->move_count = get_up_to(r, OPERATIONS_MOVES_MAX);
    for (uint32_t i = 0; i < out->move_count; i++) {
        struct operations_move *move = &out->moves[i];
        move->shard.v = codec_get_varint(r);
        move->config_epoch = codec_get_varint(r);
        move->cause = (enum operations_cause)get_up_to(r, OPERATIONS_CAUSE_COUNT - 1);
        move->from.v = get_up_to(r, UINT32_MAX);
        move->to.v = get_up_to(r, UINT32_MAX);
        move->from_percent = get_up_to(r, PERCENT_MAX);
        move->to_percent = get_up_to(r, PERCENT_MAX);
    }
    for (uint32_t i = 0; i < out->size_count; i++) {
        const uint32_t both = get_up_to(r, 2 * OPERATIONS_OBSTACLE_COUNT - 1);
        out->sizes[i].obstacle = (enum operations_obstacle)(both / 2);
        out->sizes[i].awaits_split = both % 2 != 0;
    }
}

static void decode_follower_reads(struct codec_reader *r, struct operations_heartbeat *out) {
    out->follower_read_count = get_up_to(r, HEAT_SAMPLES_A_SECOND);
    if (out->follower_read_count == 0) { codec_fail(r); }
    for (uint32_t i = 0; i < out->follower_read_count; i++) {
        out->follower_reads[i].shard.v = codec_get_varint(r);
        out->follower_reads[i].requests = get_up_to(r, INT32_MAX);
    }
}

enum status operations_heartbeat_decode(struct slice body, struct operations_heartbeat *out) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    out->health.boot = get_up_to(&r, UINT32_MAX);
    out->health.free_percent = get_up_to(&r, PERCENT_MAX);
    decode_fault(&r, &out->health);
    out->health.leads = get_up_to(&r, INT32_MAX);
    out->health.movable = get_up_to(&r, INT32_MAX);
    out->health.replicas = get_up_to(&r, INT32_MAX);
    out->heard_count = get_up_to(&r, CATALOG_NODES_MAX);
    for (uint32_t i = 0; i < out->heard_count; i++) {
        out->heard[i].node.v = get_up_to(&r, UINT32_MAX);
        out->heard[i].ago_ms = get_up_to(&r, UINT32_MAX);
    }
    out->size_count = get_up_to(&r, OPERATIONS_SIZES_MAX);
    for (uint32_t i = 0; i < out->size_count; i++) {
        out->sizes[i].shard.v = codec_get_varint(&r);
        out->sizes[i].mib = get_up_to(&r, INT32_MAX);
    }
    out->step_count = get_up_to(&r, OPERATIONS_STEPS_MAX);
    for (uint32_t i = 0; i < out->step_count; i++) {
        out->steps[i].shard.v = codec_get_varint(&r);
        const struct slice text = codec_get_slice(&r, OPERATIONS_STEP_SIZE - 1);
        if (text.size > 0) { memcpy(out->steps[i].text, text.data, text.size); }
        out->steps[i].text[text.size] = '\0';
    }
    out->has_load = codec_remaining(&r) > 0;
    if (out->has_load) {
        decode_load(&r, out);
        decode_affinity(&r, out);
    }
    out->has_moves = codec_remaining(&r) > 0;
    if (out->has_moves) { decode_moves(&r, out); }
    out->follower_read_count = 0;
    if (codec_remaining(&r) > 0) { decode_follower_reads(&r, out); }
    return codec_finish(&r);
}
