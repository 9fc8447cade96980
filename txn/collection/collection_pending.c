// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_pending.h"

#include "dataplane/base/assert.h"
#include "txn/collection/collection_runner.h"

#include <stdlib.h>

enum { STEP_SIZE = 64 << 10 };

void collection__pending_deinit(struct collection_pending *self) {
    buf_deinit(&self->entries);
    buf_deinit(&self->start);
}

// --- Deriving

static void derive_document(void *ctx, const struct command_row *row) {
    struct collection_pending *self = ctx;
    const struct collection_source source = {
        self->schema, self->index, collection__primary_of(self->keys, row->key), row->value};
    if (self->status == STATUS_OK) {
        self->status = collection_entries_of_stored(self->scratch, &source);
    }
    if (self->status != STATUS_OK) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &self->entries);
    for (uint32_t i = 0; i < self->scratch->count; i++) {
        codec_put_slice(&w, self->scratch->items[i].key);
        codec_put_slice(&w, source.primary);
    }
    self->count += self->scratch->count;
    self->status = self->count > COMMAND_OPS_MAX ? STATUS_RESOURCE_EXHAUSTED : w.status;
}

// Laid over an empty page, the buffer shows only its own rows.
static void derive_some(struct collection_op *op) {
    struct collection_pending *self = op->state;
    struct collection_run *run = collection__run_of(op);
    struct codec_writer page = codec_rewrite(&run->payload);
    command_scan_end_encode(&page, false, SLICE_EMPTY);
    struct interactive_scan scan = {.start = buf_slice(&self->start),
                                    .end = self->keys->documents_end,
                                    .rows_left = UINT32_MAX,
                                    .bytes_left = STEP_SIZE,
                                    .row = derive_document,
                                    .ctx = self};
    enum status st = page.status;
    if (st == STATUS_OK) {
        st = interactive_scan_page(op->buffer, &scan, buf_slice(&run->payload));
    }
    if (st != STATUS_OK) {
        collection__fail(op, st, "cannot read the transaction's own documents");
    } else if (self->status != STATUS_OK) {
        collection__fail(op, STATUS_INVALID_ARGUMENT,
                         "the transaction's documents have more index entries than a commit can "
                         "hold; write fewer at a time");
    } else if (scan.more) {
        collection__set_key(&self->start, scan.start);
        (void)collection__is_tired(op, STEP_SIZE);
        collection__yield(op, derive_some);
    } else {
        collection__yield(op, run->then);
    }
}

void collection__pending_derive(struct collection_op *op, collection_step_fn next) {
    struct collection_pending *self = op->state;
    collection__pending_deinit(self);
    buf_init(&self->entries, SHARD_COMMIT_SIZE_MAX);
    buf_init(&self->start, SHARD_KEY_SIZE_MAX);
    collection__set_key(&self->start, self->keys->documents);
    self->count = 0;
    self->status = STATUS_OK;
    collection__run_of(op)->then = next;
    derive_some(op);
}

// --- Merging

static int ascending(const void *a, const void *b) {
    return slice_compare(((const struct command_row *)a)->key,
                         ((const struct command_row *)b)->key);
}

static int descending(const void *a, const void *b) {
    return -ascending(a, b);
}

void collection__pending_merge(struct collection_op *op, struct command_span span,
                               bool is_reverse) {
    const struct collection_pending *self = op->state;
    if (self->count == 0) { return; }
    int (*const order)(const void *, const void *) = is_reverse ? descending : ascending;
    struct command_row *rows = collection__alloc(op, (op->row_count + self->count) * sizeof(*rows));
    uint32_t found_count = 0;
    for (uint32_t i = 0; i < op->row_count; i++) {
        if (op->rows[i].found) { rows[found_count++] = op->rows[i]; }
    }
    uint32_t count = found_count;
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->entries));
    for (uint32_t i = 0; i < self->count; i++) {
        struct command_row row = {.found = true, .key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX)};
        row.value = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
        if (slice_compare(row.key, span.start) < 0 || slice_compare(row.key, span.end) >= 0) {
            continue;
        }
        // A unique value may have moved. If two documents have it, the commit will be refused.
        struct command_row *stored = bsearch(&row, rows, found_count, sizeof(row), order);
        *(stored != NULL ? stored : &rows[count++]) = row;
    }
    ASSERT(r.status == STATUS_OK);
    qsort(rows, count, sizeof(*rows), order);
    op->rows = rows;
    op->row_count = count;
}
