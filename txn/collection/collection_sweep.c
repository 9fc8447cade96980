// SPDX-License-Identifier: Apache-2.0
// Deletes the entries that did not fit into a raw commit of deletes, in transactions of its own.
// Each entry is checked again, because its document may be back, or the outcome may be that of an
// earlier copy of the commit. Whatever happens here, the client gets that outcome.
#include "txn/collection/collection_guard.h"

enum {
    BATCH_COUNT_MAX = COMMAND_OPS_MAX / 4,  // an entry takes up to two reads and a delete
    BATCH_SIZE_DIVISOR = 8,
};

static struct collection_sweep *sweep_of(const struct collection_op *op) {
    return &((struct collection_guard *)(void *)op->call)->sweep;
}

static void read_entries(struct collection_op *op);

static void next_batch(struct collection_op *op) {
    struct collection_sweep *self = sweep_of(op);
    self->start = self->end;
    if (self->start == self->keys.size) {
        collection__finish(op);
    } else {
        collection__begin(op, true, read_entries);
    }
}

static void on_documents(struct collection_op *op) {
    const struct collection_sweep *self = sweep_of(op);
    for (uint32_t i = 0; i < self->count; i++) {
        const struct command_mutation deletion = {COMMAND_DELETE, .key = self->entries[i].key};
        if (self->entries[i].found && !op->rows[self->holders[i]].found &&
            !collection__buffer(op, &deletion)) {
            return;
        }
    }
    collection__commit(op, next_batch);
}

// The entries of one document are adjacent, so most documents are read once.
static void on_entries(struct collection_op *op) {
    struct collection_sweep *self = sweep_of(op);
    struct slice *documents = collection__alloc(op, self->count * sizeof(documents[0]));
    struct buf *key = &op->service->key;
    uint32_t count = 0;
    self->entries = op->rows;
    self->holders = collection__alloc(op, self->count * sizeof(self->holders[0]));
    for (uint32_t i = 0; i < self->count; i++) {
        struct command_row *entry = &self->entries[i];
        buf_reset(key);
        entry->found = entry->found && entry->value.size > 0 &&
                       collection_key_document(key, collection_key_classify(entry->key).root,
                                               entry->value) == STATUS_OK;
        if (!entry->found) { continue; }
        if (count == 0 || !slice_equal(documents[count - 1], buf_slice(key))) {
            documents[count++] = collection__copy(op, buf_slice(key));
        }
        self->holders[i] = count - 1;
    }
    collection__read(op, documents, count, on_documents);
}

static void read_entries(struct collection_op *op) {
    struct collection_sweep *self = sweep_of(op);
    const size_t size_max = op->service->config.commit_size_max / BATCH_SIZE_DIVISOR;
    struct slice *keys = collection__alloc(op, BATCH_COUNT_MAX * sizeof(keys[0]));
    struct codec_reader r;
    codec_reader_init(&r, slice_make(self->keys.data + self->start, self->keys.size - self->start));
    self->count = 0;
    do {
        keys[self->count++] = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
        self->end = self->keys.size - codec_remaining(&r);
    } while (self->end < self->keys.size && self->count < BATCH_COUNT_MAX &&
             self->end - self->start < size_max);
    ASSERT(r.status == STATUS_OK);
    collection__read(op, keys, self->count, on_entries);
}

void collection__sweep(struct collection_op *op, const struct router_result *result) {
    const struct collection_plan *plan = op->state;
    struct collection_sweep *self = sweep_of(op);
    if (result->status != STATUS_OK || !plan->defers_entries) {
        collection__end(op, result);
        return;
    }
    buf_init(&self->outcome, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&self->keys, SHARD_COMMIT_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->keys);
    for (const struct collection_cell *cell = plan->cells; cell != NULL; cell = cell->hh.next) {
        if (collection__is_derived_delete(cell)) { codec_put_slice(&w, cell->key); }
    }
    if (w.status != STATUS_OK || buf_append(&self->outcome, result->payload) != STATUS_OK) {
        collection__end(op, result);
        return;
    }
    self->has_begun = true;
    self->result = (struct router_result){STATUS_OK, result->certificate,
                                          .payload = buf_slice(&self->outcome)};
    collection__leave_line(op);
    collection__yield(op, next_batch);
}
