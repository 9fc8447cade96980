// SPDX-License-Identifier: Apache-2.0
// The runner's reads and scans: their snapshot, the buffer over their rows, and the read set.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/collection/collection_runner.h"
#include "txn/command/command_reach.h"

enum {
    BATCH_MIN = COMMAND_READ_SIZE_MAX / SHARD_VALUE_SIZE_MAX - 1,  // so many values always fit
    BATCH_DIVISOR = 8,
    BATCH_BLIND_MAX = 128,  // keys that a read with a size limit asks for without a sample
    SCAN_ROW_SIZE_MIN = 12,
};

// --- Snapshots

static bool has_hooks(const struct collection_op *op) {
    return op->call->txn != NULL && op->call->txn->before_read != NULL;
}

// Returns the epoch of the keyspace's only shard, or 0 if it has several.
static uint64_t sole_epoch(const struct collection_op *op) {
    const struct shard_descriptor *shard =
        gateway_shard_of(op->service->config.gateway, op->call->root);
    return shard != NULL && shard_descriptor_is_whole_keyspace(shard) ? shard->epoch : 0;
}

static struct command_snapshot choose_snapshot(struct collection_op *op, struct router_call *call) {
    const struct collection_txn *txn = op->call->txn;
    if (has_hooks(op)) { return txn->before_read(txn->ctx, call); }
    if (op->snapshot.v == 0) {
        collection__run_of(op)->fetch.sole_epoch = sole_epoch(op);
        return op->level;
    }
    if (!command_consistency_is_strong(op->level.consistency)) {
        return (struct command_snapshot){COMMAND_AT, .at = op->snapshot};
    }
    // The leader serves a recent snapshot at once, whereas a follower would wait for it to close.
    call->floor = op->snapshot;
    call->publishes = op->call->kind != COLLECTION_CALL_WRITE && op->level.at.v == 0;
    return (struct command_snapshot){
        op->level.consistency == COMMAND_STRICT ? COMMAND_STRONG : op->level.consistency,
        .at = op->snapshot, .contact = op->is_certain ? COMMAND_CONTACT_EXACT : HLC_ZERO};
}

static bool is_first_certain(struct collection_op *op) {
    const uint64_t epoch = collection__run_of(op)->fetch.sole_epoch;
    return op->level.at.v != 0 || !command_consistency_is_strong(op->level.consistency) ||
           shard_key_is_strict(op->call->root) || (epoch != 0 && epoch == sole_epoch(op));
}

// Returns false if the result has no rows, in which case it has chosen the next step.
static bool take_snapshot(struct collection_op *op, const struct router_result *result) {
    struct collection_run *run = collection__run_of(op);
    struct collection_txn *txn = op->call->txn;
    if (result->status != STATUS_OK && result->uncertain.v == 0) {
        if (result->status != op->tolerated) {
            collection__end(op, result);
            return false;
        }
        op->failure = result->status;
        op->row_count = 0;
        collection__yield(op, run->then);
        return false;
    }
    if (has_hooks(op)) { op->snapshot = txn->after_read(txn->ctx, &run->sent, result); }
    if (result->uncertain.v != 0 || (has_hooks(op) && op->snapshot.v == 0)) {
        collection__retry(op);
        return false;
    }
    op->result.base.certificate = result->certificate;
    if (op->snapshot.v != 0) { return true; }
    op->snapshot = result->certificate.timestamp;
    op->is_certain = is_first_certain(op);
    if (txn != NULL) { txn->snapshot = op->snapshot; }
    if (op->buffer != NULL) { op->buffer->now = hlc_larger(op->buffer->now, op->snapshot); }
    return true;
}

static void send(struct collection_op *op, const struct codec_writer *w,
                 collection_answer_fn answered) {
    if (w->status == STATUS_OK) {
        collection__send(op, answered);
    } else {
        collection__fail_memory(op);
    }
}

static void fail_rows(struct collection_op *op, enum status st) {
    collection__fail(op, st, "%s",
                     st == STATUS_FAILED_PRECONDITION
                         ? "the transaction has a merge for a key of the collection"
                         : "cannot decode the rows");
}

static void begin_fetch(struct collection_op *op, struct collection_fetch fetch,
                        collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    run->fetch = fetch;
    run->then = next;
    op->failure = STATUS_OK;
    op->rows = NULL;
    op->row_count = 0;
    op->resume = SLICE_EMPTY;
}

// --- Keys

// A merged key reads as the merge's bytes, which no collection accepts as a document.
static bool is_buffered(struct collection_op *op, struct slice key, struct command_row *out) {
    if (op->buffer == NULL) { return false; }
    struct slice value;
    const enum interactive_found found = interactive_find(op->buffer, key, &value);
    if (found == INTERACTIVE_UNTOUCHED) { return false; }
    if (out != NULL && found != INTERACTIVE_DELETED) {
        *out = (struct command_row){.found = true,
                                    .value = collection__copy(op, value),
                                    .expires = interactive_expires(op->buffer, key, NULL)};
    }
    return true;
}

static void ask_for_keys(struct collection_op *op);

static void take_rows(struct collection_op *op, struct slice payload) {
    struct collection_run *run = collection__run_of(op);
    struct collection_fetch *fetch = &run->fetch;
    struct codec_reader r;
    codec_reader_init(&r, collection__copy(op, payload));
    for (; op->row_count < fetch->asked_end; op->row_count++) {
        const struct slice key = fetch->keys[op->row_count];
        struct command_row *row = &op->rows[op->row_count];
        if (!is_buffered(op, key, row)) {
            struct interactive_refusal why;
            enum status st = command_read_row_decode(&r, row);
            if (st != STATUS_OK) {
                fail_rows(op, st);
                return;
            }
            if (op->buffer != NULL && !op->is_peeking) {
                st = interactive_note_key(op->buffer, key, &why);
            }
            if (st != STATUS_OK) {
                collection__fail_buffer(op, st, &why);
                return;
            }
        }
        row->key = key;
        fetch->size += row->value.size;
    }
    const bool is_full = op->read_size_max != 0 && fetch->size >= op->read_size_max;
    if (is_full || op->row_count == fetch->key_count) {
        collection__yield(op, run->then);
        return;
    }
    if (op->read_size_max != 0) {
        const size_t mean_size = (fetch->size / op->row_count) + 1;
        const size_t fitting = ((op->read_size_max - fetch->size) / mean_size) + 1;
        fetch->batch_max = (uint32_t)min_u64(fitting, COMMAND_READ_KEYS_MAX);
    }
    collection__yield(op, ask_for_keys);
}

static void on_rows(struct collection_op *op, const struct router_result *result) {
    struct collection_fetch *fetch = &collection__run_of(op)->fetch;
    const uint32_t asked = fetch->asked_end - op->row_count;
    if (result->status == STATUS_RESOURCE_EXHAUSTED && asked > BATCH_MIN) {
        fetch->batch_max = (uint32_t)max_u64(asked / BATCH_DIVISOR, BATCH_MIN);
        collection__yield(op, ask_for_keys);
    } else if (take_snapshot(op, result)) {
        take_rows(op, result->payload);
    }
}

static void ask_for_keys(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    struct collection_fetch *fetch = &run->fetch;
    struct router_call *call = collection__prepare(op, COMMAND_READ);
    struct slice keys[COMMAND_READ_KEYS_MAX];
    struct command_read read = {.keys = keys};
    fetch->asked_end = (uint32_t)min_u64(fetch->key_count, op->row_count + fetch->batch_max);
    for (uint32_t i = op->row_count; i < fetch->asked_end; i++) {
        const struct slice key = fetch->keys[i];
        if (is_buffered(op, key, NULL)) { continue; }
        if (read.key_count == 0 || slice_compare(key, call->key) < 0) { call->key = key; }
        if (slice_compare(key, call->key_high) > 0) { call->key_high = key; }
        keys[read.key_count++] = key;
    }
    if (read.key_count == 0) {
        take_rows(op, SLICE_EMPTY);
        return;
    }
    read.snapshot = choose_snapshot(op, call);
    struct codec_writer w = codec_rewrite(&run->payload);
    command_read_encode(&w, &read);
    send(op, &w, on_rows);
}

void collection__read(struct collection_op *op, const struct slice *keys, uint32_t count,
                      collection_step_fn next) {
    // A small first batch shows how many values will reach the size limit.
    const bool samples = op->read_size_max != 0 && op->read_size_max < COMMAND_READ_SIZE_MAX &&
                         count > BATCH_BLIND_MAX;
    const uint32_t batch_max = samples ? BATCH_MIN : COMMAND_READ_KEYS_MAX;
    begin_fetch(op, (struct collection_fetch){keys, count, .batch_max = batch_max}, next);
    op->rows = collection__alloc(op, count * sizeof(op->rows[0]));
    ask_for_keys(op);
}

// --- Ranges

static enum status take_page(struct collection_op *op, struct slice page) {
    const struct collection_scan *scan = &collection__run_of(op)->fetch.scan;
    struct codec_reader r;
    codec_reader_init(&r, collection__copy(op, page));
    for (;;) {
        struct command_row row;
        bool has_more = false;
        const enum status st = command_scan_row_decode(&r, &row, &has_more, &op->resume);
        if (st != STATUS_OK) { return st; }
        if (!row.found) {
            const struct slice start = scan->is_reverse ? scan->start : op->resume;
            const struct slice end = scan->is_reverse ? op->resume : scan->end;
            if (!has_more || slice_compare(start, end) >= 0) { op->resume = SLICE_EMPTY; }
            return STATUS_OK;
        }
        if (op->row_count == scan->row_limit) { return STATUS_CORRUPT; }
        op->rows[op->row_count++] = row;
    }
}

static void take_overlaid_row(void *ctx, const struct command_row *row) {
    struct collection_op *op = ctx;
    struct command_row *copy = &op->rows[op->row_count++];
    *copy =
        (struct command_row){true, collection__copy(op, row->key), collection__copy(op, row->value),
                             row->version, .expires = row->expires};
}

static void take_overlaid_page(struct collection_op *op, struct slice page) {
    struct collection_run *run = collection__run_of(op);
    const struct collection_scan *asked = &run->fetch.scan;
    struct interactive_scan scan = {.reverse = asked->is_reverse,
                                    .start = asked->start,
                                    .end = asked->end,
                                    .rows_left = asked->row_limit,
                                    .bytes_left = COMMAND_SCAN_BYTES_MAX,
                                    .row = take_overlaid_row,
                                    .ctx = op};
    enum status st = interactive_scan_page(op->buffer, &scan, page);
    if (st != STATUS_OK) {
        fail_rows(op, st);
        return;
    }
    const struct slice bound = scan.reverse ? scan.end : scan.start;
    const struct command_span seen = {scan.reverse ? bound : asked->start,
                                      scan.reverse ? asked->end : bound};
    struct interactive_refusal why;
    if (scan.more) { op->resume = collection__copy(op, bound); }
    if (!op->is_peeking) { st = interactive_note_span(op->buffer, seen, &why); }
    if (st == STATUS_OK) {
        collection__yield(op, run->then);
    } else {
        collection__fail_buffer(op, st, &why);
    }
}

static void on_page(struct collection_op *op, const struct router_result *result) {
    if (!take_snapshot(op, result)) { return; }
    struct collection_scan *scan = &collection__run_of(op)->fetch.scan;
    const size_t rows_max = (result->payload.size / SCAN_ROW_SIZE_MIN) + 1 +
                            (op->buffer != NULL ? interactive_mutations(op->buffer) : 0);
    scan->row_limit = (uint32_t)min_u64(scan->row_limit, rows_max);
    op->rows = collection__alloc(op, scan->row_limit * sizeof(op->rows[0]));
    if (op->buffer != NULL) {
        take_overlaid_page(op, result->payload);
        return;
    }
    const enum status st = take_page(op, result->payload);
    if (st == STATUS_OK) {
        collection__yield(op, collection__run_of(op)->then);
    } else {
        fail_rows(op, st);
    }
}

void collection__scan(struct collection_op *op, const struct collection_scan *scan,
                      collection_step_fn next) {
    ASSERT(slice_compare(scan->start, scan->end) < 0);
    struct collection_run *run = collection__run_of(op);
    struct collection_scan copy = *scan;
    copy.start = collection__copy(op, scan->start);
    copy.end = collection__copy(op, scan->end);
    copy.row_limit =
        (uint32_t)min_u64(scan->row_limit, gateway_rate_page_rows(op->service->config.gateway,
                                                                  shard_keyspace_of(scan->start)));
    begin_fetch(op, (struct collection_fetch){.scan = copy}, next);

    struct command_scan request = {.start = copy.start,
                                   .end = copy.end,
                                   .row_limit = copy.row_limit,
                                   .reverse = copy.is_reverse,
                                   .keys_only = copy.is_keys_only};
    struct router_call *call = collection__prepare(op, COMMAND_SCAN);
    uint8_t space[SHARD_KEY_SIZE_MAX];
    call->key = call->key_high =
        copy.is_reverse ? collection__copy(op, command_scan_key(&request, space)) : copy.start;
    request.snapshot = choose_snapshot(op, call);
    struct codec_writer w = codec_rewrite(&run->payload);
    command_scan_encode(&w, &request);
    send(op, &w, on_page);
}

static void on_pinned(struct collection_op *op, const struct router_result *result) {
    if (!take_snapshot(op, result)) { return; }
    op->is_certain = true;
    collection__yield(op, collection__run_of(op)->then);
}

void collection__pin(struct collection_op *op, struct slice start, struct slice end,
                     collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    if (op->call->txn != NULL || op->snapshot.v != 0 || op->level.at.v != 0) {
        collection__yield(op, next);
        return;
    }
    run->then = next;
    collection__prepare(op, COMMAND_PIN)->key = collection__copy(op, start);
    struct codec_writer w = codec_rewrite(&run->payload);
    command_scan_encode(&w, &(struct command_scan){op->level, start, end, .row_limit = 1});
    send(op, &w, on_pinned);
}
