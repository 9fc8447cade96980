// SPDX-License-Identifier: Apache-2.0
// Each chunk is compressed by itself, because a receiver may skip any of them after its brief.
//
// zstd's fastest regular level beats the store's files, which use LZ4 on much smaller blocks. It
// also finds the prefixes that neighboring keys share, so records need no encoding of their own.
#include "storage/snapshot/snapshot_compress.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "storage/snapshot/snapshot_internal.h"

#include <zstd.h>

enum { ZSTD_LEVEL = 1, HEAD_SIZE = 4 };

static size_t zstd_compress(struct slice input, uint8_t *out, size_t capacity) {
    const size_t size = ZSTD_compress(out, capacity, input.data, input.size, ZSTD_LEVEL);
    return ZSTD_isError(size) ? 0 : size;
}

// The output is the only window, whatever the frame asks for.
static bool zstd_expand(struct slice input, uint8_t *out, size_t size) {
    return ZSTD_decompress(out, size, input.data, input.size) == size;
}

static const struct snapshot_codec ZSTD_CODEC = {zstd_compress, zstd_expand};
static const struct snapshot_codec *process_codec = &ZSTD_CODEC;

void snapshot_set_codec(const struct snapshot_codec *codec) {
    process_codec = codec;
}

void snapshot__compress(struct buf *chunk, uint8_t kind) {
    const size_t size = chunk->size;
    if (size <= CODEC_ENVELOPE_SIZE + HEAD_SIZE || size > SNAPSHOT_EXPANDED_SIZE_MAX) { return; }
    const size_t capacity = size - CODEC_ENVELOPE_SIZE - HEAD_SIZE;
    struct buf payload;
    buf_init(&payload, size);
    if (buf_reserve(&payload, size) != STATUS_OK) { return; }
    codec_store_u32(payload.data, (uint32_t)size);
    const size_t frame_size =
        process_codec->compress(buf_slice(chunk), payload.data + HEAD_SIZE, capacity);
    if (frame_size > 0) {
        buf_reset(chunk);
        const enum status st = codec_seal(chunk, SNAPSHOT_VERSION_COMPRESSED, kind,
                                          slice_make(payload.data, HEAD_SIZE + frame_size));
        ASSERT(st == STATUS_OK);  // it is no larger than before
    }
    buf_deinit(&payload);
}

enum status snapshot__expand(struct slice payload, struct buf *out) {
    if (payload.size <= HEAD_SIZE) { return STATUS_CORRUPT; }
    const size_t size = codec_load_u32(payload.data);
    if (size == 0 || size > SNAPSHOT_EXPANDED_SIZE_MAX) { return STATUS_CORRUPT; }
    const enum status st = buf_reserve(out, size);
    if (st != STATUS_OK) { return st; }
    const struct slice frame = slice_make(payload.data + HEAD_SIZE, payload.size - HEAD_SIZE);
    if (!process_codec->expand(frame, out->data, size)) { return STATUS_CORRUPT; }
    MARK("snapshot.expanded");
    out->size = size;
    return STATUS_OK;
}
