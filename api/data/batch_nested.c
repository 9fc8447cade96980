// SPDX-License-Identifier: Apache-2.0
// Scans and transactions on a Batch stream. Each is a nested call of Data.Scan or Data.Transact, so
// it follows the same rules as on a stream of its own. The loop drives it.
//
//   idle --item--> deliver a request --> take its response --no more--> reply --> idle
//                          ^--------------------'
//
// An item is answered only while its call is idle or has finished, because the call borrows the
// item's requests. A scan is canceled after its first page.
#include "api/data/batch_internal.h"
#include "api/proto/lightcone.fields.h"
#include "api/rpc/nested.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/tables.h"

enum {
    // A reply ends after this much, which bounds its memory and the loop's work for it.
    RESPONSES_MAX = 64,
    RESPONSES_SIZE = 1 << 20,
    // A stream's nested calls yield after this much. Buffering tiny writes takes 0.1 ms per KiB.
    TURN_SIZE = 128 << 10,
    REQUEST_OVERHEAD = 32,
    SCAN_OVERHEAD = 8 << 10,  // for its scan on the loop
};

struct data_nested {
    struct loop_task task;  // first, for the cast in on_task
    atomic_bool is_posted;
    struct data_stream *stream;
    struct data_nested *next;
    struct data_nested *prev;
    uint64_t id;  // in stream->transactions; 0 = a scan, or no longer there
    struct table_handle hh;
    struct rpc_call *call;
    // The item in progress.
    struct data_item *item;  // NULL = idle
    struct proto_reader requests;
    bool awaits_response;
    uint32_t response_count;
    struct buf responses;  // a scan's page, or a BatchTransactReply
    uint64_t charged;      // for them, in RPC_POOL_REPLIES
};

static bool next_request(struct proto_reader *r, struct slice *out) {
    struct proto_field field;
    while (proto_next(r, &field)) {
        if (field.number != PB_BATCH_TRANSACT_REQUESTS) { continue; }
        *out = proto_get_bytes(r, &field);
        return true;
    }
    return false;
}

static void cancel(struct data_nested *self) {
    if (self->id != 0) { HASH_DEL(self->stream->transactions, self); }
    self->id = 0;
    rpc_nested_cancel(self->call);
}

// --- Replies ---

static void refuse_unknown(struct data_item *item) {
    const struct rpc_error error = {
        STATUS_UNAVAILABLE, .action = PROTO_ACTION_SAME_NODE,
        .message = SLICE_LITERAL("this stream has no such transaction: it has timed out, ended or "
                                 "not begun; run it again")};
    data__item_refused(item, &error);
}

// `error` is that of a call that has finished.
static void reply(struct data_nested *self, struct slice error) {
    struct data_item *item = self->item;
    self->item = NULL;
    rpc_pool_resize(self->call, RPC_POOL_REPLIES, &self->charged, 0);
    if (!self->awaits_response) {
        data__item_answered(item, item->nested_field, buf_slice(&self->responses));
    } else if (error.size > 0) {
        data__item_answered(item, DATA_FIELD_ERROR, error);
    } else {  // There was no memory for the response.
        const struct rpc_error doubt = {STATUS_CANCELLED, .action = PROTO_ACTION_RESOLVE};
        data__item_refused(item, &doubt);
    }
    buf_deinit(&self->responses);
}

// --- Driving a call ---

static void take_response(struct data_nested *self) {
    struct buf response;
    if (!rpc_nested_take(self->call, &response)) { return; }
    ASSERT(self->awaits_response);
    struct proto_writer w;
    proto_writer_init(&w, &self->responses);
    if (self->item->nested_field == DATA_FIELD_SCAN) {
        ASSERT(self->responses.data == NULL);
        self->responses = response;
    } else {
        proto_put_bytes(&w, PB_BATCH_TRANSACT_REPLY_RESPONSES, buf_slice(&response));
        buf_deinit(&response);
    }
    self->awaits_response = w.status != STATUS_OK;
    self->response_count++;
    // The handler has already asked the pool for this response.
    rpc_pool_resize(self->call, RPC_POOL_REPLIES, &self->charged, self->responses.size);
    if (w.status != STATUS_OK || self->item->nested_field == DATA_FIELD_SCAN) { cancel(self); }
}

static void on_changed(void *ctx) {
    struct data_nested *self = ctx;
    if (atomic_exchange(&self->is_posted, true)) { return; }
    loop_post_completion(self->stream->data->config.loop, &self->task);
}

// Returns false if the request has to wait for the next turn.
static bool deliver(struct data_nested *self, struct slice request) {
    struct data_stream *stream = self->stream;
    if (stream->turn_size >= TURN_SIZE) {
        data__stream_wants_flush(stream);
        on_changed(self);
        return false;
    }
    self->awaits_response = true;
    rpc_nested_send(self->call, request);
    stream->turn_size += REQUEST_OVERHEAD + request.size + rpc_gathered(self->call);
    return true;
}

static void advance(struct data_nested *self) {
    while (self->item != NULL) {
        struct slice error;
        struct slice request;
        struct proto_reader rest = self->requests;
        const bool has_finished = rpc_nested_has_finished(self->call, &error);
        take_response(self);
        if (has_finished) {
            // If the call ended before the item's first request, its error is the response.
            self->awaits_response |= self->response_count == 0;
            cancel(self);
            reply(self, error);
        } else if (self->awaits_response || rpc_call_is_cancelled(self->call)) {
            return;
        } else if (self->response_count < RESPONSES_MAX && self->responses.size < RESPONSES_SIZE &&
                   next_request(&rest, &request)) {
            if (!deliver(self, request)) { return; }
            self->requests = rest;
        } else {
            reply(self, SLICE_EMPTY);
        }
    }
}

// Finishing posts this task, so only it frees a call.
static void on_task(struct loop_task *task) {
    struct data_nested *self = (struct data_nested *)(void *)task;
    struct slice error;
    atomic_store(&self->is_posted, false);
    advance(self);
    if (!rpc_nested_has_finished(self->call, &error) || atomic_load(&self->is_posted)) { return; }
    ASSERT(self->item == NULL);
    cancel(self);
    DL_DELETE(self->stream->nested, self);
    rpc_call_unref(self->call);
    mem_free(self);
}

static struct data_nested *create(const struct data_item *item, struct rpc_slot *method,
                                  struct slice request) {
    struct data_stream *stream = item->batch->stream;
    struct data_nested *self = mem_alloc(sizeof(*self));
    const struct rpc_nesting nesting = {
        .parent = rpc_call_of(stream),
        .deadline_ns = item->timeout_ms != 0 ? item->call.deadline_ns : UINT64_MAX,
        .changed = on_changed,
        .ctx = self};
    self->task.run = on_task;
    self->stream = stream;
    self->call = rpc_nested_start(&nesting, method, request);
    DL_APPEND(stream->nested, self);
    return self;
}

static void run(struct data_nested *self, struct data_item *item) {
    ASSERT(self->item == NULL);
    self->item = item;
    self->response_count = 0;
    self->awaits_response = item->nested_field == DATA_FIELD_SCAN;
    buf_init(&self->responses, DATA_RESPONSE_SIZE_MAX + 2 * RESPONSES_SIZE);
    proto_reader_init(&self->requests, item->call.payload);
    advance(self);
}

static void refuse_invalid(struct data_item *item, const char *text) {
    const struct rpc_error error = {STATUS_INVALID_ARGUMENT, "transact",
                                    .message = slice_from_string(text)};
    data__item_refused(item, &error);
}

static bool is_begin(struct slice request) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, request);
    return proto_next(&r, &field) && field.number == DATA_TRANSACT_BEGIN;
}

static void start_step(struct data_item *item) {
    struct data_stream *stream = item->batch->stream;
    const uint64_t id = item->transaction;
    struct data_nested *self = NULL;
    struct proto_reader r;
    struct slice first;
    HASH_FIND(hh, stream->transactions, &id, sizeof(id), self);
    proto_reader_init(&r, item->call.payload);
    if (!next_request(&r, &first)) {
        if (self != NULL) { cancel(self); }
        data__item_answered(item, DATA_FIELD_TRANSACT, SLICE_EMPTY);
    } else if (self != NULL && self->item != NULL) {
        cancel(self);  // Otherwise it could commit without the writes of this item.
        refuse_invalid(item, "wait for a transaction's reply before sending its next item");
    } else if (self != NULL) {
        run(self, item);
    } else if (is_begin(first)) {
        self = create(item, stream->transact_method, SLICE_EMPTY);
        self->id = id;
        HASH_ADD(hh, stream->transactions, id, sizeof(id), self);
        run(self, item);
    } else {
        refuse_unknown(item);
    }
}

static void start_scan(struct data_item *item) {
    struct data_stream *stream = item->batch->stream;
    if (stream->finished || stream->ended[DATA_END_CANCELLED]) {
        data__item_ended(item);
        return;
    }
    stream->turn_size += SCAN_OVERHEAD;
    run(create(item, stream->scan_method, item->call.payload), item);
}

void data__nested_start(struct data_item *item) {
    struct data_stream *stream = item->batch->stream;
    if (item->nested_field == DATA_FIELD_TRANSACT) {
        start_step(item);
    } else if (stream->waiting_scans == NULL && stream->turn_size < TURN_SIZE) {
        start_scan(item);
    } else {
        DL_APPEND(stream->waiting_scans, item);
        data__stream_wants_flush(stream);
    }
}

// It starts at least one, so that transactions cannot starve them.
void data__nested_resume(struct data_stream *stream) {
    while (stream->waiting_scans != NULL) {
        struct data_item *item = stream->waiting_scans;
        DL_DELETE(stream->waiting_scans, item);
        start_scan(item);
        if (stream->turn_size >= TURN_SIZE) { return; }
    }
}

void data__nested_abort(const struct data_item *item) {
    struct data_nested *self = NULL;
    HASH_FIND(hh, item->batch->stream->transactions, &item->transaction, sizeof(self->id), self);
    if (self != NULL) { cancel(self); }
}

void data__nested_cancel(struct data_stream *stream, bool only_idle) {
    for (struct data_nested *self = stream->nested; self != NULL; self = self->next) {
        if (!only_idle || self->item == NULL) { cancel(self); }
    }
}

// --- On a poller ---

enum status data__nested_decode(struct data_scratch *scratch, struct slice request,
                                struct data_item *item, struct data_prepared *out,
                                struct data_refusal *refusal) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, request);
    while (item->nested_field == DATA_FIELD_TRANSACT && proto_next(&r, &field)) {
        if (field.number == PB_BATCH_TRANSACT_ID) {
            item->transaction = proto_get_uint(&r, &field);
        }
        if (field.number == PB_BATCH_TRANSACT_REQUESTS) { (void)proto_get_bytes(&r, &field); }
    }
    if (r.status != STATUS_OK) { return data__garbage(refusal); }
    if (item->nested_field == DATA_FIELD_TRANSACT && item->transaction == 0) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "transact.id", 0,
                            "a transaction needs a nonzero id");
    }
    *out = (struct data_prepared){.payload = {scratch->encoded.size, request.size}};
    if (buf_append(&scratch->encoded, request) == STATUS_OK) { return STATUS_OK; }
    return data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
}
