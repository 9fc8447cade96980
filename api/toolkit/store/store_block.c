// SPDX-License-Identifier: Apache-2.0
// Rows are compressed, then encrypted. The CRC starts from the object's salt, so that even without
// a key the first block of a misplaced object is refused.
#include "api/client/admin.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/store_rows.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/codec/codec.h"

#include <zstd.h>

bool store_rows_equal(const struct store_row *a, const struct store_row *b) {
    return slice_equal(a->key, b->key) && a->type == b->type && slice_equal(a->value, b->value) &&
           a->expires_at == b->expires_at && a->stock == b->stock;
}

void store_row_encode(struct buf *out, const struct store_row *row) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    const uint32_t ends = row->expires_at != 0 ? STORE_ENDS : 0;
    const uint32_t stock = row->stock ? STORE_STOCK : 0;
    if (row->state.size > 0) {
        codec_put_u8(&w, STORE_STATE);
        codec_put_slice(&w, row->state);
    }
    codec_put_u8(&w, row->gone ? STORE_GONE : (uint8_t)(row->type | ends | stock));
    codec_put_slice(&w, row->key);
    codec_put_varint(&w, row->version);
    codec_put_slice(&w, row->value);
    if (ends != 0) { codec_put_varint(&w, row->expires_at); }
    if (w.status != STATUS_OK) { FATAL("out of memory"); }
}

void store_row_decode(struct codec_reader *r, struct store_row *out) {
    *out = (struct store_row){0};
    uint8_t type = codec_get_u8(r);
    if (type == STORE_STATE) {
        out->state = codec_get_slice(r, STORE_BLOCK_SIZE_MAX);
        type = codec_get_u8(r);
    }
    out->gone = type == STORE_GONE;
    out->type = out->gone ? 0 : type & ~(uint32_t)(STORE_ENDS | STORE_STOCK);
    out->stock = !out->gone && (type & STORE_STOCK) != 0;
    out->key = codec_get_slice(r, STORE_BLOCK_SIZE_MAX);
    out->version = codec_get_varint(r);
    out->value = codec_get_slice(r, STORE_BLOCK_SIZE_MAX);
    if (!out->gone && (type & STORE_ENDS) != 0) { out->expires_at = codec_get_varint(r); }
    if (out->key.size == 0 || out->type > LC_RECORD || (out->stock && out->type != LC_COUNTER)) {
        codec_fail(r);
    }
}

void store_codec_init(struct store_codec *self, const struct store_key *key, const char *salt,
                      const char *context) {
    *self = (struct store_codec){.encrypted = key->size > 0,
                                 .crc = crc32c_extend(0, slice_from_string(salt))};
    if (self->encrypted) { store_cipher_init(&self->cipher, key, salt, context); }
}

static struct slice compress(struct slice rows, struct buf *out) {
    const size_t bound = ZSTD_compressBound(rows.size);
    if (buf_reserve(out, bound) != STATUS_OK) { FATAL("out of memory"); }
    const size_t size =
        ZSTD_compress(buf_room(out, bound), bound, rows.data, rows.size, ZSTD_CLEVEL_DEFAULT);
    if (ZSTD_isError(size)) { FATAL("zstd: %s", ZSTD_getErrorName(size)); }
    buf_filled(out, size);
    return buf_slice(out);
}

static enum status decompress(struct slice frame, struct buf *out) {
    const unsigned long long size = ZSTD_getFrameContentSize(frame.data, frame.size);
    if (size == 0 || size > STORE_BLOCK_SIZE_MAX) { return STATUS_CORRUPT; }  // or an error code
    if (buf_reserve(out, size) != STATUS_OK) { FATAL("out of memory"); }
    if (ZSTD_decompress(buf_room(out, size), size, frame.data, frame.size) != size) {
        return STATUS_CORRUPT;
    }
    buf_filled(out, size);
    return STATUS_OK;
}

void store_block_encode(struct store_codec *self, struct slice rows, struct buf *out) {
    static const uint8_t head[STORE_BLOCK_HEAD_SIZE];
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    buf_reset(out);
    text_add(out, slice_make(head, sizeof(head)));
    if (self->compressed) { rows = compress(rows, &scratch); }
    if (self->encrypted) {
        store_cipher_encrypt(&self->cipher, rows, out);
    } else {
        text_add(out, rows);
    }
    const struct slice body = slice_make(out->data + sizeof(head), out->size - sizeof(head));
    codec_store_u64(out->data, body.size | (uint64_t)crc32c_extend(self->crc, body) << 32);
    buf_deinit(&scratch);
}

enum status store_block_decode(struct store_codec *self, struct slice block, struct buf *out) {
    struct codec_reader reader;
    codec_reader_init(&reader, block);
    const uint32_t size = codec_get_u32(&reader);
    const uint32_t crc = codec_get_u32(&reader);
    struct slice body = codec_get_raw(&reader, size);
    buf_reset(out);
    if (codec_finish(&reader) != STATUS_OK || crc32c_extend(self->crc, body) != crc) {
        return STATUS_CORRUPT;
    }
    enum status st = STATUS_OK;
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    if (self->encrypted) {
        st = store_cipher_decrypt(&self->cipher, body, &scratch);
        body = buf_slice(&scratch);
    }
    if (st == STATUS_OK && self->compressed) {
        st = decompress(body, out);
    } else if (st == STATUS_OK) {
        text_add(out, body);
    }
    buf_deinit(&scratch);
    return st;
}
