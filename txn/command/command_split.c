// SPDX-License-Identifier: Apache-2.0
//   varint right | slice key | varint paused_us
#include "txn/command/command_split.h"

void command_split_encode(struct codec_writer *w, const struct command_split *self) {
    codec_put_varint(w, self->right.v);
    codec_put_slice(w, self->key);
    codec_put_varint(w, self->paused_us);
}

enum status command_split_decode(struct slice encoded, struct command_split *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->right.v = codec_get_varint(&r);
    out->key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->paused_us = codec_get_varint(&r);
    if (out->right.v <= SHARD_CATALOG.v || out->right.v >= SHARD_SPLIT_ID_MAX) { codec_fail(&r); }
    return codec_finish(&r);
}
