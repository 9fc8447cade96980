// SPDX-License-Identifier: Apache-2.0
// An entry of resolutions may name an id more than once: two recoveries meet, a message is sent
// again. A later item must see what an earlier one did, and the batch, which cannot be read, must
// not be written in between: a crash would leave the first items in the store without the entry's
// index, and a replay would meet its own traces. So the cache also holds the entry's own writes.
#include "txn/apply/apply_ids.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

enum { BUCKETS = 512, CAPACITY_MIN = 4 };

struct apply_ids {
    const struct apply_shard *shard;  // of the items
    bool is_open;
    struct apply_id *items;
    uint32_t count;
    uint32_t capacity;
    uint32_t newest[BUCKETS];  // item with that hash of its id, counted from 1
};

struct apply_ids *apply_ids_create(void) {
    return mem_alloc(sizeof(struct apply_ids));
}

void apply_ids_destroy(struct apply_ids *self) {
    if (self == NULL) { return; }
    apply_ids_clear(self);
    mem_free(self->items);
    mem_free(self);
}

void apply_ids_clear(struct apply_ids *self) {
    while (self->count > 0) {
        const struct apply_id *item = &self->items[--self->count];
        self->newest[item->bucket] = 0;
        for (int kind = 0; kind < APPLY_ID_KIND_COUNT; kind++) {
            bytes_unref(item->values[kind]);
        }
    }
}

void apply__ids_open(struct apply *self, struct apply_shard *shard) {
    ASSERT(!self->ids->is_open);
    apply_ids_clear(self->ids);
    if (shard != NULL && shard->ids != NULL) {
        apply_ids_destroy(self->ids);
        self->ids = shard->ids;
        shard->ids = NULL;
    }
    self->ids->is_open = true;
}

void apply__ids_close(struct apply *self, struct apply_shard *deferred) {
    ASSERT(self->ids->is_open);
    self->ids->is_open = false;
    if (deferred == NULL) { return; }
    ASSERT(deferred->ids == NULL);
    deferred->ids = self->ids;
    self->ids = apply_ids_create();
}

struct apply_id *apply__id(struct apply *self, const struct apply_shard *shard, struct txn_id txn) {
    struct apply_ids *ids = self->ids;
    if (!ids->is_open || ids->shard != shard) { apply_ids_clear(ids); }
    ids->shard = shard;
    const uint32_t bucket = hash64(slice_make(txn.v, sizeof(txn.v)), 0) % BUCKETS;
    for (uint32_t i = ids->newest[bucket]; i > 0; i = ids->items[i - 1].older) {
        if (txn_id_equal(ids->items[i - 1].txn, txn)) { return &ids->items[i - 1]; }
    }
    ARRAY_RESERVE(ids->items, ids->count, ids->capacity, CAPACITY_MIN);
    ids->items[ids->count++] = (struct apply_id){txn, bucket, .older = ids->newest[bucket]};
    ids->newest[bucket] = ids->count;
    return &ids->items[ids->count - 1];
}

static void load(struct apply *self, const struct apply_shard *shard, struct apply_id *item,
                 enum apply_id_kind kind) {
    struct apply__lookup lookup = {kind == APPLY_ID_RECORD ? APPLY_LOCAL_TXN : APPLY_LOCAL_OUTCOME,
                                   .txn = item->txn};
    struct buf value;
    buf_init(&value, APPLY_RECEIPTS_SIZE_MAX);
    const bool found = kind == APPLY_ID_RECEIPTS
                           ? apply__receipts_read(self, shard, item->txn, &value)
                           : apply__space_get(self, shard, &lookup, &value) == STATUS_OK;
    bytes_unref(item->values[kind]);
    item->values[kind] = found ? bytes_copy(buf_slice(&value)) : NULL;
    item->is_loaded[kind] = !apply_lookups_missed(self);
    buf_deinit(&value);
}

struct slice apply__id_get(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                           enum apply_id_kind kind) {
    struct apply_id *item = apply__id(self, shard, txn);
    if (!item->is_loaded[kind]) { load(self, shard, item, kind); }
    return bytes_slice(item->values[kind]);
}

void apply__id_read(struct apply *self, const struct apply_shard *shard, struct txn_id txn) {
    struct apply_id *item = apply__id(self, shard, txn);
    for (enum apply_id_kind kind = 0; kind < APPLY_ID_KIND_COUNT; kind++) {
        if (!item->is_loaded[kind]) { load(self, shard, item, kind); }
    }
}

void apply__id_put(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                   enum apply_id_kind kind, struct slice value) {
    struct apply_id *item = apply__id(self, shard, txn);
    bytes_unref(item->values[kind]);
    item->values[kind] = bytes_copy(value);
    item->is_loaded[kind] = true;
}
