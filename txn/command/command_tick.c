// SPDX-License-Identifier: Apache-2.0
// A tick is: u64 publish | u64 oldest | u8 read_index.
#include "txn/command/command_tick.h"

#include "dataplane/base/assert.h"
#include "txn/command/command_internal.h"

enum { OLDEST_OFFSET = 8, READ_INDEX_OFFSET = 16 };

void command_tick_encode(const struct command_tick *self, uint8_t out[COMMAND_TICK_SIZE]) {
    codec_store_u64(out, self->publish.v);
    codec_store_u64(out + OLDEST_OFFSET, self->oldest.v);
    out[READ_INDEX_OFFSET] = self->read_index;
}

enum status command_tick_decode(struct slice encoded, struct command_tick *out) {
    if (encoded.size != COMMAND_TICK_SIZE || encoded.data[READ_INDEX_OFFSET] > 1) {
        return STATUS_CORRUPT;
    }
    *out = (struct command_tick){.publish = {codec_load_u64(encoded.data)},
                                 .oldest = {codec_load_u64(encoded.data + OLDEST_OFFSET)},
                                 .read_index = encoded.data[READ_INDEX_OFFSET] == 1};
    return STATUS_OK;
}

void command_snapshot_replace(struct codec_writer *w, struct slice encoded,
                              const struct command_snapshot *snapshot) {
    struct codec_reader r;
    struct command_snapshot former;
    codec_reader_init(&r, encoded);
    command__snapshot_decode(&r, &former);
    ASSERT(r.status == STATUS_OK);
    command__snapshot_encode(w, snapshot);
    codec_put_raw(w, codec_get_raw(&r, codec_remaining(&r)));
}
