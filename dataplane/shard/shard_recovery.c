// SPDX-License-Identifier: Apache-2.0
// A descriptor holds the record encoded, so a shard that was never recovered pays one pointer.
//
//   RESHAPE  0x3a | varint epoch | slice end
#include "dataplane/shard/shard_recovery.h"

#include "dataplane/base/assert.h"

#include <string.h>

enum { RESHAPE_FORMAT = 0x3a };

void shard_recovery_encode(struct codec_writer *w, const struct shard_recovery *self) {
    codec_put_u32(w, self->survivor.v);
    codec_put_varint(w, self->incarnation);
    codec_put_varint(w, self->epoch);
    codec_put_varint(w, self->last_term);
    codec_put_varint(w, self->last_index);
    codec_put_u64(w, self->since.v);
    codec_put_slice(w, slice_from_string(self->by));
    codec_put_slice(w, slice_from_string(self->reason));
}

struct bytes *shard_recovery_record(const struct shard_recovery *self) {
    struct buf buf;
    struct codec_writer w;
    buf_init(&buf, SHARD_RECOVERY_SIZE_MAX);
    codec_writer_init(&w, &buf);
    shard_recovery_encode(&w, self);
    if (self->donor.v != 0) { codec_put_varint(&w, self->donor.v); }
    ASSERT(w.status == STATUS_OK);
    struct bytes *record = bytes_copy(buf_slice(&buf));
    buf_deinit(&buf);
    return record;
}

static void get_text(struct codec_reader *r, char *out, size_t size) {
    const struct slice text = codec_get_slice(r, size - 1);
    memset(out, 0, size);
    if (text.size > 0) { memcpy(out, text.data, text.size); }
}

void shard_recovery_decode(struct codec_reader *r, struct shard_recovery *out) {
    out->survivor.v = codec_get_u32(r);
    out->incarnation = codec_get_varint(r);
    out->epoch = codec_get_varint(r);
    out->last_term = codec_get_varint(r);
    out->last_index = codec_get_varint(r);
    out->since.v = codec_get_u64(r);
    get_text(r, out->by, sizeof(out->by));
    get_text(r, out->reason, sizeof(out->reason));
    out->donor.v = 0;
    const bool inherited = out->incarnation == 0 && out->epoch == 0;
    if (out->survivor.v == 0 ||
        (!inherited && (out->incarnation == 0 || out->epoch <= out->incarnation))) {
        codec_fail(r);
    }
}

bool shard_recovery_of(const struct shard_descriptor *shard, struct shard_recovery *out) {
    if (shard->recovery == NULL) { return false; }
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(shard->recovery));
    shard_recovery_decode(&r, out);
    if (codec_remaining(&r) > 0) { out->donor.v = codec_get_varint(&r); }
    return codec_finish(&r) == STATUS_OK;
}

bool shard_recovery_is_pending(const struct shard_descriptor *shard, struct shard_recovery *out) {
    return shard_recovery_of(shard, out) && shard->config_epoch < out->epoch;
}

struct bytes *shard_recovery_merge(const struct shard_descriptor *left,
                                   const struct shard_descriptor *right) {
    struct shard_recovery own;
    struct shard_recovery other;
    if (!shard_recovery_of(right, &other) ||
        (shard_recovery_of(left, &own) && own.since.v >= other.since.v)) {
        return bytes_ref(left->recovery);
    }
    if (shard_recovery_is_pending(left, &own)) {
        own.since = other.since;
        return shard_recovery_record(&own);
    }
    other.incarnation = 0;
    other.epoch = 0;
    return shard_recovery_record(&other);
}

void shard_reshape_encode(struct codec_writer *w, const struct shard_reshape *self) {
    codec_put_u8(w, RESHAPE_FORMAT);
    codec_put_varint(w, self->epoch);
    codec_put_slice(w, self->end);
}

bool shard_reshape_decode(struct slice payload, struct shard_reshape *out) {
    if (payload.size == 0 || payload.data[0] != RESHAPE_FORMAT) { return false; }
    struct codec_reader r;
    codec_reader_init(&r, slice_make(payload.data + 1, payload.size - 1));
    out->epoch = codec_get_varint(&r);
    out->end = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    return codec_finish(&r) == STATUS_OK;
}
