// SPDX-License-Identifier: Apache-2.0
// The node buffers nothing for a batch. It only chooses where messages end, and the client holds
// their changes until a cursor arrives.
#include "txn/watch/watch_batch.h"

#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"
#include "txn/command/command_watch.h"

enum { CURSOR_FORMAT = 1, KEYSPACE_OFFSET = 1, AFTER_OFFSET = 5 };

struct slice watch_cursor_encode(struct watch_cursor self, uint8_t out[WATCH_CURSOR_SIZE]) {
    ASSERT(self.after.v != 0);
    out[0] = CURSOR_FORMAT;
    codec_store_u32(out + KEYSPACE_OFFSET, self.keyspace);
    codec_store_u64(out + AFTER_OFFSET, self.after.v);
    return slice_make(out, WATCH_CURSOR_SIZE);
}

enum status watch_cursor_decode(struct slice encoded, struct watch_cursor *out) {
    if (encoded.size != WATCH_CURSOR_SIZE || encoded.data[0] != CURSOR_FORMAT) {
        return STATUS_CORRUPT;
    }
    const struct watch_cursor cursor = {codec_load_u32(encoded.data + KEYSPACE_OFFSET),
                                        {codec_load_u64(encoded.data + AFTER_OFFSET)}};
    if (cursor.keyspace == 0 || cursor.after.v == 0) { return STATUS_CORRUPT; }
    *out = cursor;
    return STATUS_OK;
}

bool watch_batch_add(struct watch_batch *self, struct hlc_ts version) {
    if (!hlc_before(self->snapshot, version)) { return false; }
    self->latest = hlc_larger(self->latest, version);
    return true;
}

static bool is_complete(const struct watch_batch *self, struct hlc_ts resolved) {
    return resolved.v != 0 && !hlc_before(resolved, self->latest);
}

bool watch_batch_should_end(const struct watch_batch *self, struct hlc_ts resolved,
                            struct hlc_ts taken, size_t size) {
    if (!is_complete(self, resolved)) { return false; }
    // The commits before a restore must not wait for its end.
    const bool precedes_restore = size > 0 && hlc_before(resolved, taken);
    return self->is_open || precedes_restore || size >= COMMAND_WATCH_PAGE_SIZE / 2;
}

bool watch_batch_end_message(struct watch_batch *self, struct hlc_ts resolved) {
    const bool completes = is_complete(self, resolved);
    self->is_open = !completes && resolved.v != 0;
    return completes;
}
