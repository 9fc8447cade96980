// SPDX-License-Identifier: Apache-2.0
// Data.Batch: many tagged requests a message, many tagged replies a message.
//
//   poller                                   loop
//   message: decode all items  --- one task --->  start each in the gateway
//   read on, unless too much is in flight         done: append the reply to stream->out
//                                                 end of the turn: one gather, one flush a stream
//
// Everything about the life of a stream happens on the loop: the pollers only post what they saw
// (half-close, cancellation, drain, garbage) as tasks, each with a reference of the call. A stream
// ends when one of these is so and nothing is in flight.
//
// Reading on: the pollers read the next message while fewer than stream_items_max requests of the
// stream and DATA_UNREAD_MAX bytes of its replies are waiting; otherwise they set `paused` and who
// sees the load fall takes it back and reads. Both sides change first and look after, in
// sequentially consistent order, so one of them sees the other.
//
// Sending: gRPC's clients take messages of 4 MiB unless they are told otherwise, so replies leave
// in pieces below that. One piece gathers while another is on its way; the rest stays in
// stream->out until the transport has taken both, and then `writable` posts `resume`.
#include "api/data/batch_internal.h"
#include "api/rpc/nested.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/loop/clock.h"
#include "dataplane/loop/thread.h"

#include <stddef.h>
#include <string.h>

enum {
    DATA_REPLY_HINT = 100,
    DATA_STREAM_OUT_MAX = 32 << 20,
    DATA_STREAM_OUT_KEPT_MAX = 16 << 10,
    DATA_UNREAD_MAX = 8 << 20,
    DATA_REPLIES_MAX = 16 << 20,
    DATA_DETAIL_HINT = 60,
    DATA_BUSY_READS = 8,
};

// --- Reading on ---

static bool data_stream_may_read(struct data_stream *stream) {
    struct rpc_call *call = rpc_call_of(stream);
    const uint64_t unread = atomic_load(&stream->unsent) + rpc_gathered(call);
    // Replies to commits cannot be refused, so a full pool has to stop the requests.
    return atomic_load(&stream->in_flight) < stream->data->config.stream_items_max &&
           unread < DATA_UNREAD_MAX && (unread == 0 || rpc_pool_admits(call, RPC_POOL_REPLIES, 0));
}

static void data_stream_read_on(struct data_stream *stream) {
    if (!atomic_load(&stream->paused) || !data_stream_may_read(stream)) { return; }
    if (atomic_exchange(&stream->paused, false)) { rpc_read(rpc_call_of(stream)); }
}

// On a poller, after a message.
static void data_stream_read_next(struct data_stream *stream) {
    if (atomic_load(&stream->stopped)) { return; }
    if (data_stream_may_read(stream)) {
        rpc_read(rpc_call_of(stream));
        return;
    }
    MARK("data.batch.paused");
    atomic_store(&stream->paused, true);
    data_stream_read_on(stream);
}

// --- Replies, on the loop ---

void data__stream_wants_flush(struct data_stream *stream) {
    if (stream->flushing) { return; }
    stream->flushing = true;
    stream->next_flushing = stream->data->flushing;
    stream->data->flushing = stream;
    rpc_call_ref(rpc_call_of(stream));
}

static void data_put_error(struct proto_writer *w, const struct rpc_error *error) {
    size_t mark = proto_open(w, 2, DATA_DETAIL_HINT);
    rpc_error_encode(w, error);
    proto_close(w, mark);
}

// The contents of a BatchReply: an error, or else an answer, a `doc` or an encoded body.
struct data_reply {
    const struct rpc_error *error;
    const struct data_answer *answer;
    const struct data_doc_reply *doc;
    uint32_t field;  // of that response, or the body
    struct slice body;
    size_t read_size;  // of what was read and can be asked for again; 0 = the reply has to go
};

// Appends the whole reply or nothing.
static enum status data_put_reply(struct buf *out, const struct data_item *item,
                                  const struct data_reply *reply) {
    static const uint32_t fields[COMMAND_KIND_COUNT] = {
        [COMMAND_READ] = 3, [COMMAND_COMMIT] = 4, [COMMAND_TXN_STATUS] = 5};
    const struct data_answer *answer = reply->answer;
    const size_t before = out->size;
    const size_t hint = DATA_REPLY_HINT + (answer != NULL ? answer->result->payload.size
                                                          : reply->body.size + reply->read_size);
    struct proto_writer w;
    enum status st = STATUS_OK;
    proto_writer_init(&w, out);
    const size_t whole = proto_open(&w, 1, hint);
    proto_put_uint(&w, 1, item->tag);
    if (reply->error != NULL) {
        data_put_error(&w, reply->error);
    } else if (answer != NULL) {
        const size_t mark = proto_open(&w, fields[answer->kind], hint);
        st = data__encode(item->batch->stream->data, &w, answer);
        proto_close(&w, mark);
    } else if (reply->doc != NULL) {
        const size_t mark = proto_open(&w, reply->field, hint);
        st = data__doc_encode(&w, reply->doc);
        proto_close(&w, mark);
    } else {
        proto_put_bytes_always(&w, reply->field, reply->body);
    }
    proto_close(&w, whole);
    if (st == STATUS_OK) { st = w.status; }
    if (st != STATUS_OK) { out->size = before; }
    return st;
}

static void data_stream_append(struct data_stream *stream, const struct data_item *item,
                               const struct data_reply *reply) {
    const size_t before = stream->out.size;
    enum status st = data_put_reply(&stream->out, item, reply);
    if (st != STATUS_OK && reply->error == NULL && (reply->answer != NULL || reply->doc != NULL)) {
        const struct rpc_error failure = reply->doc != NULL ? data__doc_encode_error(item->doc)
                                                            : data__encode_error(reply->answer, st);
        st = data_put_reply(&stream->out, item, &(struct data_reply){.error = &failure});
    }
    if (st != STATUS_OK) {
        stream->overflow = true;  // A reply that is left out must end the stream.
    } else if (item->accepts_parts || item->nested_field != 0) {
        data__parts_divert(stream, item->tag, before);
    }
    data__stream_wants_flush(stream);
}

// Whether what was read has to be asked for again: a reader gets at most DATA_REPLIES_MAX ahead of
// what it has read, or one answer of any size. A commit's answer always goes.
static bool data_reply_is_too_much(struct data_stream *stream, size_t size) {
    if (size == 0 || stream->out.size + size <= DATA_MESSAGE_SIZE) { return false; }
    const size_t waiting = stream->out.size + rpc_gathered(rpc_call_of(stream));
    return waiting > 0 && waiting + size > DATA_REPLIES_MAX;
}

// Small reads ask the pool together, which saves a lock for most.
static bool data_reply_charge(struct data_stream *stream, size_t size) {
    if (size == 0 || stream->unasked + size <= RPC_SMALL_SIZE) {
        stream->unasked += size;
        return true;
    }
    const bool admitted = rpc_pool_try_resize(rpc_call_of(stream), RPC_POOL_REPLIES,
                                              &stream->charged, stream->out.size + size);
    if (admitted) { stream->unasked = 0; }
    return admitted;
}

static void data_stream_reply(struct data_stream *stream, const struct data_item *item,
                              struct data_reply reply) {
    const struct rpc_error *error = reply.error;
    struct rpc_error later = {.status = STATUS_OVERLOADED,
                              .limit = DATA_REPLIES_MAX,
                              .retry_after_ms = DATA_RETRY_AFTER_MS,
                              .message = SLICE_LITERAL("too much unread response data")};
    if (error == NULL && !item->accepts_parts && data_reply_is_too_much(stream, reply.read_size)) {
        MARK("data.batch.unread");
        error = &later;
    } else if (error == NULL && !data_reply_charge(stream, reply.read_size)) {
        later = rpc_pool_error(rpc_call_of(stream), RPC_POOL_REPLIES);
        error = &later;
    }
    if (error == &later && reply.doc != NULL) { data__doc_amend_overload(item->doc, &later); }
    reply.error = error;
    data_stream_append(stream, item, &reply);
    stream->data->turn_reads += reply.read_size > 0;
    struct rpc_meter *meter =
        item->meter != NULL ? item->meter : &stream->data->meters[item->call.kind];
    rpc_meter_count(meter, error != NULL ? error->status : STATUS_OK);
    rpc_meter_time(meter, loop_monotonic_ns() - item->batch->arrived_ns);
}

static void data_batch_drop(struct data_batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        mem_free(batch->items[i].refusal);
        data__doc_destroy(batch->items[i].doc);
    }
    rpc_pool_release(rpc_call_of(batch->stream), RPC_POOL_REQUESTS, batch->charged);
    mem_free(batch->encoded);
    mem_free(batch);
}

// One answer less to wait for.
static void data_batch_unhold(struct data_batch *batch) {
    struct data_stream *stream = batch->stream;
    ASSERT(batch->left > 0 && stream->started > 0);
    batch->left--;
    stream->started--;
    if (batch->left > 0) { return; }
    DL_DELETE2(stream->batches, batch, previous, next);
    data__stream_wants_flush(stream);  // it may have been the last
    data_batch_drop(batch);
    rpc_call_unref(rpc_call_of(stream));
}

void data__item_ended(struct data_item *item) {
    struct data_stream *stream = item->batch->stream;
    item->running = false;
    atomic_fetch_sub(&stream->in_flight, 1);
    stream->answered += item->batch->admitted;
    data_batch_unhold(item->batch);
}

static void data_item_done(struct router_call *call, const struct router_result *result) {
    struct data_item *item =
        (struct data_item *)(void *)((uint8_t *)call - offsetof(struct data_item, call));
    struct data_stream *stream = item->batch->stream;
    if (item->settle.is_active) {
        data__settle_step(&item->settle, stream->data, call, result);
        return;
    }
    struct data_answer answer = {call->kind,
                                 item->txn,
                                 result,
                                 call->payload,
                                 item->positions,
                                 .key = call->key,
                                 .skips_default_ttl = item->skips_default_ttl,
                                 .is_raw = item->is_raw,
                                 .call = rpc_call_of(stream)};
    if (data__is_slow(stream->data, &item->timer)) {
        struct data_slow slow = data__slow_of(call, result->status);
        slow.stream = "Batch";
        slow.txn = item->txn;
        slow.trace = stream->trace;
        data__tell_slow(stream->data, &item->timer, &slow);
    }
    if (data__is_success(&answer)) {
        const size_t read_size = call->kind == COMMAND_READ ? result->payload.size : 0;
        data_stream_reply(stream, item,
                          (struct data_reply){.answer = &answer, .read_size = read_size});
    } else {
        struct rpc_error error = data__result_error(&answer);
        data_stream_reply(stream, item, (struct data_reply){.error = &error});
    }
    data__item_ended(item);
}

void data__item_answered(struct data_item *item, uint32_t field, struct slice body) {
    struct data_stream *stream = item->batch->stream;
    data_stream_append(stream, item, &(struct data_reply){.field = field, .body = body});
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &stream->charged, stream->out.size);
    data__item_ended(item);
}

void data__item_refused(struct data_item *item, const struct rpc_error *error) {
    data_stream_reply(item->batch->stream, item, (struct data_reply){.error = error});
    data__item_ended(item);
}

void data__item_reply_doc(struct data_item *item, uint32_t field,
                          const struct data_doc_reply *reply) {
    data_stream_reply(item->batch->stream, item,
                      (struct data_reply){reply->error, .doc = reply, .field = field,
                                          .read_size = reply->read_size});
}

static void data_item_start(struct data_item *item) {
    struct data *data = item->batch->stream->data;
    if (item->refusal != NULL) {
        struct rpc_error error = data__refusal_error(item->refusal);
        if (error.status == STATUS_OVERLOADED) { error.retry_after_ms = DATA_RETRY_AFTER_MS; }
        data__nested_abort(item);
        data__item_refused(item, &error);
        return;
    }
    if (item->nested_field != 0) {
        data__nested_start(item);
        return;
    }
    if (item->doc != NULL) {
        data__item_start_doc(item);
        return;
    }
    enum status st = data__observe(data, item->hlc);
    if (st != STATUS_OK) {
        struct rpc_error error = {.status = st, .field = "hlc"};
        data__item_refused(item, &error);
        return;
    }
    data__count(data, item->asker.settles ? COMMAND_TXN_STATUS : item->call.kind);
    data__settle_begin(&item->settle, data, &item->call, item->txn, item->asker);
    item->running = true;
    data__admit(data, &item->call, &item->asker);
}

static void data_batch_run(struct loop_task *task) {
    struct data_batch *batch =
        (struct data_batch *)(void *)((uint8_t *)task - offsetof(struct data_batch, task));
    struct data_stream *stream = batch->stream;
    DL_PREPEND2(stream->batches, batch, previous, next);
    batch->left = batch->count + 1;
    stream->started += batch->left;
    thread_worked(batch->count);
    const bool over = stream->finished || stream->ended[DATA_END_CANCELLED];
    for (uint32_t i = 0; i < batch->count; i++) {
        if (over) {
            data__item_ended(&batch->items[i]);
        } else {
            data_item_start(&batch->items[i]);
        }
    }
    data_batch_unhold(batch);
}

// --- The end of a stream, on the loop ---

static void data_stream_finish(struct data_stream *stream) {
    struct rpc_call *call = rpc_call_of(stream);
    struct rpc_error error = {.status = STATUS_OK};
    stream->finished = true;
    atomic_store(&stream->stopped, true);
    if (stream->overflow) {
        error.status = STATUS_RESOURCE_EXHAUSTED;
        error.message = SLICE_LITERAL("the client is not reading its responses");
        error.action = PROTO_ACTION_RESOLVE;  // the replies to commits may be among those dropped
    } else if (stream->ended[DATA_END_GARBAGE]) {
        error = data__refusal_error(&stream->garbage);
    } else if (stream->ended[DATA_END_CANCELLED]) {
        error.status = STATUS_CANCELLED;
    } else if (!stream->ended[DATA_END_HALF_CLOSED]) {
        ASSERT(stream->ended[DATA_END_DRAIN]);
        error = rpc_call_drain_error(call);
    }
    if (error.status == STATUS_OK) {
        rpc_finish(call);
    } else {
        rpc_fail(call, &error);
    }
}

static void data_stream_try_end(struct data_stream *stream) {
    bool over = stream->overflow;
    for (uint32_t i = 0; i < DATA_END_COUNT; i++) {
        over = over || stream->ended[i];
    }
    if (over) {
        data__nested_cancel(stream, !stream->overflow && !stream->ended[DATA_END_CANCELLED]);
    }
    // An overflow ends the stream at once: what is in flight ends without a reader.
    const bool owes = stream->started > 0 || stream->out.size > 0 || stream->large_replies != NULL;
    if (stream->finished || !over || (owes && !stream->overflow)) { return; }
    data_stream_finish(stream);
}

// Whole replies that make one message, a single one of any size; the load behind them goes along.
static size_t data_message_size(struct slice replies) {
    if (replies.size <= DATA_MESSAGE_SIZE) { return replies.size; }
    struct proto_reader r;
    struct proto_field field;
    size_t size = 0;
    proto_reader_init(&r, replies);
    while (proto_next(&r, &field)) {
        if (field.number != 1) { continue; }
        const size_t end = (size_t)(field.bytes.data + field.bytes.size - replies.data);
        if (size > 0 && end > DATA_MESSAGE_SIZE) { return size; }
        size = end;
    }
    return replies.size;
}

static bool data_stream_fits(struct data_stream *stream, size_t size) {
    const size_t gathered = rpc_gathered(rpc_call_of(stream));
    return gathered == 0 || gathered + size <= DATA_MESSAGE_SIZE;
}

// Whether the transport takes so much now. If not it calls `writable` when it has taken the rest.
static bool data_stream_takes(struct data_stream *stream, size_t size) {
    if (data_stream_fits(stream, size)) { return true; }
    atomic_store(&stream->waiting, true);
    return data_stream_fits(stream, size);  // `waiting` stays set: queued parts may need it too
}

// A loop that is busy with reads leaves the system call to the poller. For a few reads, and for
// commits, the handoff costs more CPU than it saves.
static void data_stream_send(struct data_stream *stream) {
    struct rpc_call *call = rpc_call_of(stream);
    struct slice rest = buf_slice(&stream->out);
    while (rest.size > 0) {
        const size_t size = data_message_size(rest);
        if (!data_stream_takes(stream, size)) { break; }
        if (rpc_gather(call, slice_make(rest.data, size)) != STATUS_OK) {
            stream->overflow = true;
            break;
        }
        if (stream->data->turn_reads < DATA_BUSY_READS) {
            rpc_flush(call);
        } else {
            rpc_flush_later(call);
        }
        rest = slice_make(rest.data + size, rest.size - size);
    }
    if (rest.size < stream->out.size) { memmove(stream->out.data, rest.data, rest.size); }
    stream->out.size = rest.size;
}

// On any thread.
static void data_stream_resume(struct data_stream *stream) {
    if (atomic_exchange(&stream->resuming, true)) { return; }
    rpc_call_ref(rpc_call_of(stream));
    loop_post_completion(stream->data->config.loop, &stream->resume);
}

static void data_stream_flush(struct data_stream *stream) {
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_BATCH_ITEMS, &stream->answered, 0);
    stream->turn_size = 0;
    if (stream->waiting_scans != NULL) { data_stream_resume(stream); }
    data__parts_add(stream);
    if (stream->out.size > 0 && !stream->overflow) {
        struct proto_writer w;
        uint64_t items = rpc_pool_stats(stream->data->config.server, RPC_POOL_BATCH_ITEMS).used;
        proto_writer_init(&w, &stream->out);
        // The last of several load hints in one message counts.
        proto_put_uint(&w, 2, items * 100 / stream->data->config.items_max);
    }
    const bool heard = !stream->finished && !stream->ended[DATA_END_CANCELLED];
    if (heard && !stream->overflow) { data_stream_send(stream); }
    if (stream->overflow && !stream->finished) { MARK("data.batch.overflow"); }
    if (!heard || stream->overflow) {
        buf_reset(&stream->out);
        data__parts_discard(stream);
    }
    if (stream->out.size == 0 && stream->out.capacity > DATA_STREAM_OUT_KEPT_MAX) {
        buf_deinit(&stream->out);
        buf_init(&stream->out, DATA_STREAM_OUT_MAX);
    }
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &stream->charged, stream->out.size);
    if (stream->out.size == 0) { stream->unasked = 0; }
    atomic_store(&stream->unsent, stream->out.size);
    data_stream_try_end(stream);
    if (!atomic_load(&stream->stopped)) { data_stream_read_on(stream); }
}

static void data_stream_resume_run(struct loop_task *task) {
    struct data_stream *stream =
        (struct data_stream *)(void *)((uint8_t *)task - offsetof(struct data_stream, resume));
    atomic_store(&stream->resuming, false);
    data__nested_resume(stream);
    data__stream_wants_flush(stream);
    rpc_call_unref(rpc_call_of(stream));
}

void data__streams_flush(struct data *self) {
    while (self->flushing != NULL) {
        struct data_stream *stream = self->flushing;
        self->flushing = stream->next_flushing;
        stream->flushing = false;
        data_stream_flush(stream);
        rpc_call_unref(rpc_call_of(stream));
    }
    self->turn_reads = 0;
}

// Ends the gateway calls of a client that went away.
static void data_stream_cancel_items(struct data_stream *stream) {
    struct data_batch *batch = stream->batches;
    while (batch != NULL) {
        batch->left++;
        stream->started++;
        for (uint32_t i = 0; i < batch->count; i++) {
            struct data_item *item = &batch->items[i];
            if (item->running && item->doc != NULL) {
                data__doc_cancel(item->doc);
            } else if (item->running) {
                collection_withdraw(stream->data->config.collections, &item->call);
            }
        }
        struct data_batch *next = batch->next;
        data_batch_unhold(batch);
        batch = next;
    }
}

static void data_end_run(struct loop_task *task) {
    struct data_end_task *end =
        (struct data_end_task *)(void *)((uint8_t *)task - offsetof(struct data_end_task, task));
    struct data_stream *stream = end->stream;
    stream->ended[end->end] = true;
    if (end->end == DATA_END_CANCELLED) { data_stream_cancel_items(stream); }
    data__stream_wants_flush(stream);
    rpc_call_unref(rpc_call_of(stream));
}

// --- On a poller ---

static void data_end_post(struct data_stream *stream, enum data_end end) {
    struct data_end_task *task = &stream->ends[end];
    rpc_call_ref(rpc_call_of(stream));
    *task = (struct data_end_task){.task = {.run = data_end_run}, .stream = stream, .end = end};
    loop_post_completion(stream->data->config.loop, &task->task);
}

static enum status data_item_decode(struct data_scratch *scratch, struct slice message,
                                    struct data_item *item, struct data_prepared *prepared,
                                    struct data_refusal *refusal) {
    struct proto_reader r;
    struct proto_field field;
    struct slice request = SLICE_EMPTY;
    uint32_t asked = 0;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number == 1) { item->tag = proto_get_uint(&r, &field); }
        if (field.number == 2) { item->timeout_ms = proto_get_uint32(&r, &field); }
        if (field.number == DATA_FIELD_PART) { item->accepts_parts = proto_get_bool(&r, &field); }
        if (field.number >= 3 && field.number <= PB_BATCH_ITEM_DOC_FIND &&
            field.number != DATA_FIELD_PART) {
            asked = field.number;
            request = proto_get_bytes(&r, &field);
        }
    }
    if (r.status != STATUS_OK || asked == 0) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "request", 0,
                            asked == 0 ? "the item contains no request" : "cannot decode the item");
    }
    if (asked >= PB_BATCH_ITEM_DOC_GET) {
        *prepared = (struct data_prepared){0};
        return data__item_decode_doc(scratch, asked, request, item, refusal);
    }
    if (asked >= DATA_FIELD_SCAN) {
        item->nested_field = asked;
        return data__nested_decode(scratch, request, item, prepared, refusal);
    }
    if (data__room_for_keys(scratch, request.size) != STATUS_OK) {
        return data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    }
    if (asked == 3) { return data__decode_read(scratch, request, prepared, refusal); }
    if (asked == 4) { return data__decode_commit(scratch, request, true, prepared, refusal); }
    const enum status st = data__decode_txn_status(scratch, request, prepared, refusal);
    if (st == STATUS_OK && prepared->asker.settles) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "settle", 0,
                            "use the unary TxnStatus call to settle an outcome");
    }
    return st;
}

// Until the encoding is complete and stays where it is, keys and payload are positions in it.
static void data_item_prepare(struct data_item *item, const struct data_prepared *prepared) {
    item->txn = prepared->txn;
    item->hlc = prepared->hlc;
    item->asker = prepared->asker;
    item->skips_default_ttl = prepared->skips_default_ttl;
    item->is_raw = prepared->is_raw;
    item->positions =
        (struct slice){(const uint8_t *)prepared->positions.at, prepared->positions.size};
    item->call = (struct router_call){
        .kind = prepared->kind,
        .key = {(const uint8_t *)prepared->key.at, prepared->key.size},
        .key_high = {(const uint8_t *)prepared->key_high.at, prepared->key_high.size},
        .payload = {(const uint8_t *)prepared->payload.at, prepared->payload.size},
        .done = data_item_done,
        .partial_ms = prepared->partial_ms,
        .privileged = rpc_call_is_privileged(rpc_call_of(item->batch->stream)),
        .is_background = rpc_call_is_background(rpc_call_of(item->batch->stream)),
    };
}

static void data_item_place(struct data_item *item, const uint8_t *base) {
    struct slice *views[] = {&item->call.key, &item->call.key_high, &item->call.payload,
                             &item->positions};
    for (size_t i = 0; i < sizeof(views) / sizeof(views[0]); i++) {
        views[i]->data = base + (uintptr_t)views[i]->data;
    }
}

static void data_item_refuse(struct data_item *item, const struct data_refusal *refusal) {
    atomic_fetch_add_explicit(&item->batch->stream->data->refused, 1, memory_order_relaxed);
    data__doc_destroy(item->doc);
    item->doc = NULL;
    item->refusal = mem_alloc(sizeof(*item->refusal));
    *item->refusal = *refusal;
}

static bool data_batch_admit(struct data_batch *batch, size_t size, struct data_refusal *refusal) {
    struct rpc_call *call = rpc_call_of(batch->stream);
    enum rpc_pool pool = RPC_POOL_REQUESTS;
    if (rpc_pool_try_resize(call, pool, &batch->charged, size)) {
        pool = RPC_POOL_BATCH_ITEMS;
        if (rpc_pool_take(call, pool, batch->count)) { return true; }
    }
    data__refusal_init(refusal);
    data__refuse_overload(refusal, call, pool);
    return false;
}

// Decodes item after item; false when the message itself is garbage.
static bool data_batch_items(struct data_batch *batch, struct data_scratch *scratch,
                             struct slice message) {
    struct data_refusal overload;
    batch->admitted = data_batch_admit(batch, message.size, &overload);
    struct proto_reader r;
    struct proto_field field;
    uint32_t count = 0;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number != 1) { continue; }
        struct data_item *item = &batch->items[count];
        struct data_prepared prepared;
        struct data_refusal refusal;
        data__refusal_init(&refusal);
        item->batch = batch;
        struct slice body = proto_get_bytes(&r, &field);
        enum status st = data_item_decode(scratch, body, item, &prepared, &refusal);
        if (st == STATUS_OK && !batch->admitted) {
            data_item_refuse(item, &overload);
            buf_reset(&scratch->encoded);
        } else if (st == STATUS_OK) {
            data_item_prepare(item, &prepared);
        } else {
            data_item_refuse(item, &refusal);
        }
        count++;
    }
    ASSERT(count <= batch->count);
    return r.status == STATUS_OK;
}

static uint64_t data_item_deadline(const struct data_batch *batch, const struct data_item *item) {
    if (item->timeout_ms == 0) { return data__deadline(batch->arrived_ns, UINT64_MAX); }
    return batch->arrived_ns + (uint64_t)item->timeout_ms * UINT64_C(1000000);
}

static bool data_batch_place(struct data_batch *batch, const struct buf *encoded) {
    batch->encoded = mem_try_alloc(encoded->size + 1);
    if (batch->encoded == NULL) { return false; }
    if (encoded->size > 0) { memcpy(batch->encoded, encoded->data, encoded->size); }
    batch->arrived_ns = loop_monotonic_ns();
    for (uint32_t i = 0; i < batch->count; i++) {
        struct data_item *item = &batch->items[i];
        if (item->refusal != NULL) { continue; }
        data_item_place(item, batch->encoded);
        item->call.deadline_ns = data_item_deadline(batch, item);
        data__timer_begin(&item->timer, batch->arrived_ns);
        item->call.story = &item->timer.story;
    }
    return true;
}

// How many items a message has; more than DATA_BATCH_ITEMS_MAX and garbage are refused.
static enum status data_batch_count(struct slice message, uint32_t *out,
                                    struct data_refusal *refusal) {
    struct proto_reader r;
    struct proto_field field;
    uint32_t count = 0;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number != 1) { continue; }
        if (field.type != PROTO_BYTES) {
            return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "items", 0,
                                "cannot decode the message");
        }
        if (count++ == DATA_BATCH_ITEMS_MAX) {
            return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "items", DATA_BATCH_ITEMS_MAX,
                                "a message can contain at most %d items", DATA_BATCH_ITEMS_MAX);
        }
    }
    *out = count;
    if (r.status == STATUS_OK) { return STATUS_OK; }
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "items", 0, "cannot decode the message");
}

// The whole of a message, ready to be posted; NULL with the refusal filled.
static struct data_batch *data_batch_make(struct data_stream *stream, struct slice message,
                                          struct data_refusal *refusal) {
    struct data *data = stream->data;
    uint32_t count = 0;
    if (data_batch_count(message, &count, refusal) != STATUS_OK) { return NULL; }
    const size_t size = sizeof(struct data_batch) + count * sizeof(struct data_item);
    struct data_batch *batch = mem_try_alloc(size);
    if (batch == NULL) {
        (void)data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
        return NULL;
    }
    memset(batch, 0, size);
    batch->stream = stream;
    batch->count = count;
    batch->task.run = data_batch_run;
    thread_worked(count);
    atomic_fetch_add(&stream->in_flight, count);
    struct data_scratch *scratch = data__scratch_take_for(data, rpc_call_of(stream));
    scratch->trace = stream->trace;
    bool ok =
        data_batch_items(batch, scratch, message) && data_batch_place(batch, &scratch->encoded);
    data__scratch_give(data, scratch);
    if (ok) { return batch; }
    (void)data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    atomic_fetch_sub(&stream->in_flight, count);
    data_batch_drop(batch);
    return NULL;
}

static void data_batch_start(void *ctx, struct rpc_call *call, struct slice request) {
    struct data_stream *stream = rpc_call_state(call);
    (void)request;
    stream->data = ctx;
    stream->trace = data__trace(call);
    stream->scan_method = rpc_nested_method(call, "/" RPC_DATA_SERVICE "/Scan");
    stream->transact_method = rpc_nested_method(call, "/" RPC_DATA_SERVICE "/Transact");
    stream->resume.run = data_stream_resume_run;
    buf_init(&stream->out, DATA_STREAM_OUT_MAX);
    rpc_read(call);
}

static void data_batch_message(void *ctx, struct rpc_call *call, struct slice message) {
    struct data *data = ctx;
    struct data_stream *stream = rpc_call_state(call);
    atomic_fetch_add_explicit(&data->messages, 1, memory_order_relaxed);
    data__refusal_init(&stream->garbage);
    struct data_batch *batch = data_batch_make(stream, message, &stream->garbage);
    rpc_drop_message(call);
    if (batch == NULL) {
        atomic_store(&stream->stopped, true);
        data_end_post(stream, DATA_END_GARBAGE);
        return;
    }
    // Posts a completion, which the mailbox cannot refuse: a message that was read needs its
    // replies. The streams' limit of requests in flight bounds them.
    rpc_call_ref(call);
    loop_post_completion(data->config.loop, &batch->task);
    data_stream_read_next(stream);
}

static void data_batch_half_closed(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_end_post(rpc_call_state(call), DATA_END_HALF_CLOSED);
}

static void data_batch_writable(void *ctx, struct rpc_call *call) {
    struct data_stream *stream = rpc_call_state(call);
    (void)ctx;
    if (atomic_exchange(&stream->waiting, false)) { data_stream_resume(stream); }
    if (!atomic_load(&stream->stopped)) { data_stream_read_on(stream); }
}

static void data_batch_cancelled(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_end_post(rpc_call_state(call), DATA_END_CANCELLED);
}

static void data_batch_drain(void *ctx, struct rpc_call *call) {
    struct data_stream *stream = rpc_call_state(call);
    (void)ctx;
    atomic_store(&stream->stopped, true);
    data_end_post(stream, DATA_END_DRAIN);
}

static void data_batch_released(void *ctx, struct rpc_call *call) {
    struct data_stream *stream = rpc_call_state(call);
    (void)ctx;
    ASSERT(stream->batches == NULL && !stream->flushing);
    ASSERT(stream->nested == NULL);
    ASSERT(stream->waiting_scans == NULL);
    ASSERT(stream->large_replies == NULL);
    buf_deinit(&stream->out);
}

void data__batch_register(struct data *self) {
    for (size_t i = 0; i < COMMAND_KIND_COUNT; i++) {
        rpc_meter_init(&self->meters[i], "/lightcone.v1.Data/Batch");
    }
#define DATA_METER(name, kind, ...) \
    rpc_meter_init(&self->meters[kind], "/lightcone.v1.Data/" #name);
    DATA_METHODS(DATA_METER)
#undef DATA_METER
    static const struct rpc_handler handler = {
        .start = data_batch_start,
        .message = data_batch_message,
        .half_closed = data_batch_half_closed,
        .writable = data_batch_writable,
        .cancelled = data_batch_cancelled,
        .drain = data_batch_drain,
        .released = data_batch_released,
    };
    struct rpc_method method = {.path = "/lightcone.v1.Data/Batch",
                                .kind = RPC_BIDI_STREAM,
                                .may_be_recalled = true,
                                .state_size = sizeof(struct data_stream),
                                .handler = &handler,
                                .ctx = self};
    rpc_register(self->config.server, &method);
}
