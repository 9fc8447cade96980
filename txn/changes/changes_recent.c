// SPDX-License-Identifier: Apache-2.0
// The node's last few thousand writes, watched or not. A first watch that starts at a recent commit
// therefore needs no scan, and a write pays only for a copy of its key.
#include "txn/changes/changes_internal.h"

#include <string.h>

// The key follows.
struct record {
    struct shard_id shard;
    struct hlc_ts ts;
    struct hlc_ts before;  // at or above the versions of the shard's earlier entries
    size_t key_size;
};

void changes__recent_add(struct changes *self, struct shard_id id, struct command_place place) {
    const size_t size = sizeof(struct record) + place.key.size;
    struct buf *records = &self->recent[1].records;
    if (records->size + size > records->size_max) {
        const struct buf oldest = self->recent[0].records;
        self->recent_floor = hlc_larger(self->recent_floor, self->recent[0].newest);
        self->recent[0] = self->recent[1];
        *records = oldest;
        buf_reset(records);
    }
    self->recent[1].newest = hlc_larger(self->recent[1].newest, place.ts);
    if (buf_room(records, size) == NULL && buf_reserve(records, size) != STATUS_OK) {
        self->recent_floor = place.ts.v != 0 ? self->recent[1].newest : HLC_MAX;
        return;
    }
    const struct record record = {id, place.ts,
                                  place.ts.v != 0 ? apply_latest(self->config.apply, id) : HLC_MAX,
                                  place.key.size};
    uint8_t *at = buf_room(records, size);
    memcpy(at, &record, sizeof(record));
    if (place.key.size > 0) { memcpy(at + sizeof(record), place.key.data, place.key.size); }
    buf_filled(records, size);
}

void changes__recent_recall(struct changes_shard *shard) {
    const struct changes *self = shard->changes;
    for (int half = 0; half < 2; half++) {
        const struct buf *records = &self->recent[half].records;
        struct record record;
        for (size_t at = 0; at < records->size; at += sizeof(record) + record.key_size) {
            memcpy(&record, records->data + at, sizeof(record));
            if (!shard_id_equal(record.shard, shard->id)) { continue; }
            if (record.ts.v == 0) {
                changes_set_clear(&shard->notes);
                shard->floor = shard->first_floor;
                continue;
            }
            shard->floor = hlc_smaller(shard->floor, hlc_larger(record.before, self->recent_floor));
            const struct slice key =
                slice_make(records->data + at + sizeof(record), record.key_size);
            if (hlc_before(shard->floor, record.ts)) {
                changes_set_add(&shard->notes, (struct command_place){record.ts, key});
            }
        }
    }
}
