// SPDX-License-Identifier: Apache-2.0
// An entry of resolutions may name an id more than once: two recoveries meet, a message is sent
// again. A later item must see what an earlier one did, and the batch, which cannot be read, must
// not be written in between: a crash would leave the first items in the store without the entry's
// index, and a replay would meet its own traces. So what an entry puts is kept beside the batch
// until it is over.
#include "txn/apply/apply_decided.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

enum { CAPACITY_MIN = 16 };
enum kind { RECORD, OUTCOME, RECEIPTS };

struct apply_decided_item {
    struct txn_id txn;
    uint32_t bucket;
    uint32_t older;  // the next item in the bucket, counted from 1
    enum kind kind;
    union {
        struct apply_record record;
        struct command_outcome outcome;
        struct {
            size_t offset;
            size_t size;
        } receipts;
    } what;
};

void apply_decided_deinit(struct apply_decided *self) {
    mem_free(self->items);
    buf_deinit(&self->receipts);
    *self = (struct apply_decided){0};
}

void apply_decided_open(struct apply_decided *self) {
    ASSERT(!self->open && self->count == 0);
    self->open = true;
    if (self->receipts.size_max == 0) { buf_init(&self->receipts, APPLY_RECEIPTS_SIZE_MAX); }
    buf_reset(&self->receipts);
}

void apply_decided_close(struct apply_decided *self) {
    ASSERT(self->open);
    self->open = false;
    while (self->count > 0) {
        self->newest[self->items[--self->count].bucket] = 0;
    }
}

static uint32_t bucket_of(struct txn_id txn) {
    return hash64(slice_make(txn.v, sizeof(txn.v)), 0) % APPLY_DECIDED_BUCKETS;
}

static struct apply_decided_item *append(struct apply_decided *self, struct txn_id txn) {
    ARRAY_RESERVE(self->items, self->count, self->capacity, CAPACITY_MIN);
    struct apply_decided_item *item = &self->items[self->count++];
    const uint32_t bucket = bucket_of(txn);
    *item = (struct apply_decided_item){txn, bucket, .older = self->newest[bucket]};
    self->newest[bucket] = self->count;
    return item;
}

void apply_decided_put_record(struct apply_decided *self, struct txn_id txn,
                              const struct apply_record *record) {
    if (!self->open) { return; }
    ASSERT(record->prepare.size == 0);  // resolutions prepare nothing
    append(self, txn)->what.record = *record;
}

void apply_decided_put_outcome(struct apply_decided *self, struct txn_id txn,
                               const struct command_outcome *outcome) {
    if (!self->open) { return; }
    struct apply_decided_item *item = append(self, txn);
    item->kind = OUTCOME;
    item->what.outcome = *outcome;
}

static const struct apply_decided_item *find(const struct apply_decided *self, struct txn_id txn,
                                             enum kind kind) {
    if (self->count == 0) { return NULL; }
    for (uint32_t i = self->newest[bucket_of(txn)]; i > 0; i = self->items[i - 1].older) {
        const struct apply_decided_item *item = &self->items[i - 1];
        if (item->kind == kind && txn_id_equal(item->txn, txn)) { return item; }
    }
    return NULL;
}

void apply_decided_put_receipts(struct apply_decided *self, struct txn_id txn, struct slice set) {
    if (!self->open) { return; }
    struct apply_decided_item *item = append(self, txn);
    item->kind = RECEIPTS;
    item->what.receipts.offset = self->receipts.size;
    item->what.receipts.size = set.size;
    if (buf_append(&self->receipts, set) != STATUS_OK) { FATAL("out of memory for a transaction"); }
}

struct slice apply_decided_receipts(const struct apply_decided *self, struct txn_id txn) {
    const struct apply_decided_item *item = find(self, txn, RECEIPTS);
    if (item == NULL) { return SLICE_EMPTY; }
    return slice_make(self->receipts.data + item->what.receipts.offset, item->what.receipts.size);
}

bool apply_decided_record(const struct apply_decided *self, struct txn_id txn,
                          struct apply_record *out) {
    const struct apply_decided_item *item = find(self, txn, RECORD);
    if (item == NULL) { return false; }
    *out = item->what.record;
    return true;
}

bool apply_decided_outcome(const struct apply_decided *self, struct txn_id txn,
                           struct command_outcome *out) {
    const struct apply_decided_item *item = find(self, txn, OUTCOME);
    if (item == NULL) { return false; }
    *out = item->what.outcome;
    return true;
}
