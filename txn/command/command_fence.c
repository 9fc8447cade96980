// SPDX-License-Identifier: Apache-2.0
// Fields are encoded in the order of their structs, behind a format byte.
#include "txn/command/command_fence.h"

#include "txn/command/command_internal.h"

#include <string.h>

enum { ORDER_FORMAT = 0x32, FENCE_FORMAT = 0x7f };  // 0x30 is a SPLIT, 0x31 a restore's commit
enum { HAS_CUTOFF = 0x80 };  // in the count of gaps, which the cutoff then follows

static void get_note(struct codec_reader *r, struct command_note *out) {
    const struct slice note = codec_get_slice(r, sizeof(out->data));
    *out = (struct command_note){.size = (uint8_t)note.size};
    if (note.size > 0) { memcpy(out->data, note.data, note.size); }
}

bool command_is_fence_order(struct slice encoded) {
    return encoded.size > 0 && encoded.data[0] == ORDER_FORMAT;
}

void command_fence_order_encode(struct codec_writer *w, const struct command_fence_order *self) {
    codec_put_u8(w, ORDER_FORMAT);
    codec_put_u8(w, (uint8_t)self->action);
    codec_put_u32(w, self->restore.id);
    codec_put_u64(w, self->restore.run);
    codec_put_u64(w, self->at.v);
    codec_put_u8(w, (uint8_t)self->decision);
    codec_put_u64(w, self->version);
    codec_put_slice(w, slice_make(self->note.data, self->note.size));
}

enum status command_fence_order_decode(struct slice encoded, struct command_fence_order *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    if (codec_get_u8(&r) != ORDER_FORMAT) { codec_fail(&r); }
    out->action = command__get_enum(&r, 0, COMMAND_FENCE_ACTION_COUNT);
    out->restore.id = codec_get_u32(&r);
    out->restore.run = codec_get_u64(&r);
    out->at.v = codec_get_u64(&r);
    out->decision = command__get_enum(&r, 0, COMMAND_FENCE_DECISION_COUNT);
    out->version = codec_get_u64(&r);
    get_note(&r, &out->note);
    const bool has_run = out->restore.id != 0 && out->restore.run != 0;
    if (out->action <= COMMAND_FENCE_LIFT && !has_run) { codec_fail(&r); }
    if (out->action == COMMAND_FENCE_SEAL && out->version == 0) { codec_fail(&r); }
    return codec_finish(&r);
}

bool command_fence_is_used(const struct command_fence *self) {
    return self->restore.id != 0 || self->seal_version != 0 || self->created.v != 0 ||
           self->topics_version != 0 || self->cutoff.v != 0;
}

void command_fence_encode(struct codec_writer *w, const struct command_fence *self) {
    if (!command_fence_is_used(self)) { return; }
    codec_put_u8(w, FENCE_FORMAT);
    codec_put_u32(w, self->restore.id);
    codec_put_u64(w, self->restore.run);
    codec_put_u8(w, self->raised);
    codec_put_u64(w, self->since.v);
    codec_put_u64(w, self->frozen.v);
    codec_put_u64(w, self->reopened.v);
    codec_put_u8(w, (uint8_t)self->decision);
    codec_put_slice(w, slice_make(self->note.data, self->note.size));
    codec_put_u8(w, self->sealed);
    codec_put_u64(w, self->seal_version);
    codec_put_u64(w, self->created.v);
    codec_put_varint(w, self->topics_version);
    codec_put_u8(w, (uint8_t)(self->gap_count | (self->cutoff.v != 0 ? HAS_CUTOFF : 0)));
    if (self->cutoff.v != 0) { codec_put_u64(w, self->cutoff.v); }
    for (uint32_t i = 0; i < self->gap_count; i++) {
        codec_put_u64(w, self->gaps[i].after.v);
        codec_put_u64(w, self->gaps[i].before.v);
    }
}

void command_fence_decode(struct codec_reader *r, struct command_fence *out) {
    struct codec_reader ahead = *r;
    *out = (struct command_fence){0};
    if (codec_get_u8(&ahead) != FENCE_FORMAT) { return; }
    *r = ahead;
    out->restore.id = codec_get_u32(r);
    out->restore.run = codec_get_u64(r);
    out->raised = command__get_bool(r);
    out->since.v = codec_get_u64(r);
    out->frozen.v = codec_get_u64(r);
    out->reopened.v = codec_get_u64(r);
    out->decision = command__get_enum(r, 0, COMMAND_FENCE_DECISION_COUNT);
    get_note(r, &out->note);
    out->sealed = command__get_bool(r);
    out->seal_version = codec_get_u64(r);
    out->created.v = codec_get_u64(r);
    out->topics_version = codec_get_varint(r);
    const uint8_t count = codec_get_u8(r);
    out->gap_count = count % HAS_CUTOFF;
    if (count >= HAS_CUTOFF) { out->cutoff.v = codec_get_u64(r); }
    if (out->gap_count > COMMAND_GAPS_MAX || (count >= HAS_CUTOFF && out->cutoff.v == 0)) {
        out->gap_count = 0;
        codec_fail(r);
    }
    for (uint32_t i = 0; i < out->gap_count; i++) {
        out->gaps[i].after.v = codec_get_u64(r);
        out->gaps[i].before.v = codec_get_u64(r);
    }
    if (!command_fence_is_used(out)) { codec_fail(r); }
}

static bool may_write(const struct command_fence *self, struct command_restore writer) {
    if (writer.run == 0) { return self->restore.id == 0; }
    if (!self->raised) { return false; }
    return writer.id == self->restore.id && self->frozen.v != 0 &&
           self->decision == COMMAND_FENCE_UNDECIDED && writer.run == self->restore.run;
}

enum status command_fence_admit(const struct command_fence *self, struct command_restore writer) {
    if (writer.id != 0 && !may_write(self, writer)) { return STATUS_PERMISSION_DENIED; }
    return self->sealed || (self->raised && writer.id == 0) ? STATUS_UNAVAILABLE : STATUS_OK;
}

struct hlc_ts command_fence_read_limit(const struct command_fence *self) {
    return self->raised ? hlc_larger(self->since, self->frozen) : HLC_MAX;
}

bool command_fence_predates_creation(const struct command_fence *self, struct hlc_ts at) {
    return at.v > 1 && hlc_before(at, self->created);
}

bool command_gap_contains(struct command_gap gap, struct hlc_ts at) {
    return hlc_before(gap.after, at) && hlc_before(at, gap.before);
}

struct hlc_ts command_fence_gap_end(const struct command_fence *self, struct hlc_ts at) {
    for (uint32_t i = 0; i < self->gap_count; i++) {
        if (command_gap_contains(self->gaps[i], at)) { return self->gaps[i].before; }
    }
    return command_fence_predates_creation(self, at) ? self->created : HLC_ZERO;
}

struct command_gap command_fence_gap_span(const struct command_fence *self, struct hlc_ts from,
                                          struct hlc_ts to) {
    const struct command_gap open = {command_fence_read_limit(self), HLC_MAX};
    struct command_gap span = {0};
    for (uint32_t i = 0; i < self->gap_count + self->raised; i++) {
        const struct command_gap gap = i < self->gap_count ? self->gaps[i] : open;
        if (hlc_before(gap.before, from) || !hlc_before(gap.after, to)) { continue; }
        if (span.before.v == 0) { span.after = gap.after; }
        span.before = gap.before;
    }
    return span;
}

struct hlc_ts command_fence_last_gap_end(const struct command_fence *self) {
    return self->gap_count > 0 ? self->gaps[self->gap_count - 1].before : self->created;
}
