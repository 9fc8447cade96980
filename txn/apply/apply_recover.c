// SPDX-License-Identifier: Apache-2.0
// The work after a restart that grows with the data: loading locks, and installing staged
// snapshots. Replicas open during turns, where it would stall those that already serve.
#include "txn/apply/apply_internal.h"

enum { MOVE_SIZE = 1 << 20 };

// Read errors are left to the opening of the replica, which meets them again.
static void recover_shards_with(struct apply *self, uint8_t kind) {
    const uint8_t end = kind + 1;
    struct engine_cursor *cursor =
        engine_cursor_create_below(self->engine, ENGINE_LOCAL, slice_make(&end, 1));
    for (engine_cursor_seek(cursor, slice_make(&kind, 1)); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (key.data[0] != kind || key.size != APPLY_SHARD_KEY_SIZE) { break; }
        const struct shard_id id = {__builtin_bswap64(codec_load_u64(key.data + 1))};
        const struct apply_shard *shard = apply__shard(self, id);
        for (enum status st = STATUS_OK; st == STATUS_OK && shard->sealed != 0;) {
            st = self->port.stage_move(self, id, MOVE_SIZE);
        }
    }
    engine_cursor_destroy(cursor);
}

void apply_recover(struct apply *self) {
    recover_shards_with(self, APPLY_LOCAL_APPLIED);
    recover_shards_with(self, APPLY_LOCAL_SEAL);
}
