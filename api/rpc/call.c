// SPDX-License-Identifier: Apache-2.0
// The life of one call after it was accepted.
//
//   unary:   start -> [handler] -> FINISH (metadata, message, status and close in one batch: one
//            trip through the core and one completion)
//   streams: start -> CLOSE posted; READ and WRITE come and go, at most one each -> FINISH
//
// What a stream sends is appended to `gathered`. A flush with no write in flight takes all of it as
// one message; a flush during a write leaves it, and the write's completion sends what gathered
// meanwhile. So messages grow with the load and no timer is involved. Batches are started outside
// the mutex, because starting one may run the transport, system call included: the flag `writing`
// keeps the write direction to one thread.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/loop/clock.h"

#include <grpc/slice.h>

#include <stdio.h>
#include <string.h>

#define RPC_DETAIL_KEY "lightcone-error-bin"
#define RPC_STATUS_KEY "grpc-status-details-bin"
// What the retries that are built into gRPC's clients go by.
#define RPC_PUSHBACK_KEY "grpc-retry-pushback-ms"

enum { RPC_DETAIL_SIZE_MAX = 4096, RPC_OPS_MAX = 4, RPC_DIGITS_SIZE = 12 };
// A larger detail is not sent twice: many clients take 8 KiB of trailers in all.
enum { RPC_STATUS_DETAIL_SIZE_MAX = 1024 };

// --- References ---

static void rpc_release(struct rpc_call *call) {
    struct rpc_server *server = call->server;
    const struct rpc_method *method = &call->slot->method;
    rpc__release_pools(call);
    if (method->handler->released != NULL) { method->handler->released(method->ctx, call); }
    if (method->kind != RPC_UNARY) { rpc__stream_remove(call); }
    if (call->slot->gate != NULL) { call->slot->gate->released(call->slot->gate->ctx, call); }
    if (call->bridge != NULL) {
        rpc__bridge_destroy(call);
        return;
    }
    if (rpc_call_is_nested(call)) {
        struct rpc_call *parent = call->nesting.parent;
        rpc__nested_destroy(call);
        rpc_call_unref(parent);
        return;
    }
    rpc__recycle(call);
    // Last, and under the mutex: rpc_stop may free the server once it has seen zero.
    (void)pthread_mutex_lock(&server->mu);
    if (atomic_fetch_sub_explicit(&server->in_flight, 1, memory_order_release) == 1) {
        (void)pthread_cond_broadcast(&server->changed);
    }
    (void)pthread_mutex_unlock(&server->mu);
}

void rpc_call_ref(struct rpc_call *call) {
    uint_fast64_t before = atomic_fetch_add_explicit(&call->refs, 1, memory_order_relaxed);
    ASSERT(before > 0);
}

void rpc_call_unref(struct rpc_call *call) {
    uint_fast64_t before = atomic_fetch_sub_explicit(&call->refs, 1, memory_order_acq_rel);
    ASSERT(before > 0);
    if (before == 1) { rpc_release(call); }
}

// Released here, acquired by the poller that gets the completion: the core orders the two as well,
// but a race detector does not see into it.
void rpc__start(struct rpc_call *call, const grpc_op *ops, size_t count, enum rpc_op op) {
    ASSERT(!rpc_call_is_nested(call));
    uint_fast64_t before = atomic_fetch_add_explicit(&call->refs, 1, memory_order_release);
    ASSERT(before > 0);
    grpc_call_error error = grpc_call_start_batch(call->call, ops, count, &call->tags[op], NULL);
    ASSERT(error == GRPC_CALL_OK);
}

// --- Batches ---

struct rpc_batch {
    grpc_op ops[RPC_OPS_MAX];
    size_t count;
    grpc_slice text;
    grpc_metadata epoch;
    grpc_metadata trailing[3];  // detail, status, pushback
    size_t trailing_count;
};

static grpc_op *rpc_batch_add(struct rpc_batch *batch, grpc_op_type type) {
    ASSERT(batch->count < RPC_OPS_MAX);
    grpc_op *op = &batch->ops[batch->count++];
    memset(op, 0, sizeof(*op));
    op->op = type;
    return op;
}

static void rpc_batch_metadata(struct rpc_batch *batch, struct rpc_call *call) {
    if (call->metadata_sent) { return; }
    call->metadata_sent = true;
    grpc_op *op = rpc_batch_add(batch, GRPC_OP_SEND_INITIAL_METADATA);
    op->data.send_initial_metadata.count = rpc__epoch_header(call, &batch->epoch);
    op->data.send_initial_metadata.metadata = &batch->epoch;
}

static void rpc_batch_buffer(struct rpc_batch *batch, struct rpc_call *call) {
    rpc_batch_add(batch, GRPC_OP_SEND_MESSAGE)->data.send_message.send_message = call->write_buffer;
}

static void rpc_charge_unsent(struct rpc_call *call, size_t size) {
    rpc_pool_resize(call, RPC_POOL_REPLIES, &call->unsent_size, size);
}

static void rpc_batch_message(struct rpc_batch *batch, struct rpc_call *call, struct slice bytes) {
    ASSERT(call->write_buffer == NULL);
    call->write_buffer = rpc__byte_buffer(bytes);
    rpc_charge_unsent(call, bytes.size);
    rpc_batch_buffer(batch, call);
}

static grpc_slice rpc_core_slice(struct slice s) {
    return grpc_slice_from_copied_buffer((const char *)s.data, s.size);
}

static void rpc_batch_trailer(struct rpc_batch *batch, const char *key, struct slice value) {
    batch->trailing[batch->trailing_count++] =
        (grpc_metadata){.key = grpc_slice_from_static_string(key), .value = rpc_core_slice(value)};
}

static void rpc_batch_error(struct rpc_batch *batch, const struct rpc_call *call) {
    const struct slice detail = bytes_slice(call->finish_detail);
    rpc_batch_trailer(batch, RPC_DETAIL_KEY, detail);
    if (detail.size <= RPC_STATUS_DETAIL_SIZE_MAX) {
        struct buf status;
        struct proto_writer w;
        buf_init(&status, RPC_DETAIL_SIZE_MAX);
        proto_writer_init(&w, &status);
        rpc_status_encode(&w, call->finish_status, bytes_slice(call->finish_message), detail);
        if (w.status == STATUS_OK) { rpc_batch_trailer(batch, RPC_STATUS_KEY, buf_slice(&status)); }
        buf_deinit(&status);
    }
    if (call->finish_retry_ms > 0) {
        char digits[RPC_DIGITS_SIZE];
        (void)snprintf(digits, sizeof(digits), "%u", call->finish_retry_ms);
        rpc_batch_trailer(batch, RPC_PUSHBACK_KEY, slice_from_string(digits));
    }
}

static void rpc_note_end(struct rpc_call *call) {
    struct rpc_meter *meter = &call->slot->meter;
    rpc_meter_count(meter,
                    call->finish_status != STATUS_OK ? call->finish_status : call->counted_as);
    if (call->slot->method.kind != RPC_UNARY) { return; }
    rpc_meter_time(meter, loop_monotonic_ns() - call->accepted_ns);
    const struct rpc_gate *gate = call->slot->gate;
    if (gate != NULL) { gate->ended(gate->ctx, call, call->finish_status); }
}

// The core copies text and detail while the batch starts; rpc_batch_clear drops ours after that.
static void rpc_batch_status(struct rpc_batch *batch, struct rpc_call *call) {
    rpc_note_end(call);
    batch->trailing_count = 0;
    grpc_op *op = rpc_batch_add(batch, GRPC_OP_SEND_STATUS_FROM_SERVER);
    op->data.send_status_from_server.status = (grpc_status_code)rpc_code(call->finish_status);
    if (call->finish_message != NULL) {
        batch->text = rpc_core_slice(bytes_slice(call->finish_message));
        op->data.send_status_from_server.status_details = &batch->text;
    }
    if (call->finish_detail != NULL) {
        rpc_batch_error(batch, call);
        op->data.send_status_from_server.trailing_metadata = batch->trailing;
        op->data.send_status_from_server.trailing_metadata_count = batch->trailing_count;
    }
    if (call->slot->method.kind == RPC_UNARY && !call->slot->method.watch_cancel) {
        rpc_batch_add(batch, GRPC_OP_RECV_CLOSE_ON_SERVER)->data.recv_close_on_server.cancelled =
            &call->close_cancelled;
    }
}

static void rpc_batch_start(struct rpc_batch *batch, struct rpc_call *call, enum rpc_op op) {
    bool text = call->finish_message != NULL && op == RPC_OP_FINISH;
    bool detail = call->finish_detail != NULL && op == RPC_OP_FINISH;
    rpc__start(call, batch->ops, batch->count, op);
    // Nothing of the call may be touched from here on but through a reference that is ours.
    if (text) { grpc_slice_unref(batch->text); }
    for (size_t i = 0; detail && i < batch->trailing_count; i++) {
        grpc_slice_unref(batch->trailing[i].value);
    }
}

// --- Finishing ---

static void rpc_note_translated(struct rpc_call *call, struct rpc_error error) {
    if (error.message.size == 0) { error.message = slice_from_string(status_text(error.status)); }
    call->slot->method.listener->config.translate(call, &error);
    call->finish_status = error.status;
    call->finish_message = bytes_copy(error.message);
}

static void rpc_note_error(struct rpc_call *call, const struct rpc_error *error) {
    if (call->slot->method.listener->config.translate != NULL) {
        rpc_note_translated(call, *error);
        return;
    }
    struct buf detail;
    buf_init(&detail, RPC_DETAIL_SIZE_MAX);
    struct proto_writer w;
    proto_writer_init(&w, &detail);
    rpc_error_encode(&w, error);
    if (w.status != STATUS_OK) {
        // A client knows the node's word by its detail: it goes without a long key rather than not.
        struct rpc_error shorter = *error;
        shorter.key = SLICE_EMPTY;
        shorter.retry = SLICE_EMPTY;
        buf_reset(&detail);
        proto_writer_init(&w, &detail);
        rpc_error_encode(&w, &shorter);
    }
    struct slice text = error->message;
    if (text.size == 0) { text = slice_from_string(status_text(error->status)); }
    call->finish_status = error->status;
    call->finish_retry_ms = error->retry_after_ms;
    // A detail that is still too long for metadata is left out; the code and the text remain.
    if (w.status == STATUS_OK) { call->finish_detail = bytes_copy(buf_slice(&detail)); }
    if (text.size > RPC_DETAIL_SIZE_MAX) { text.size = RPC_DETAIL_SIZE_MAX; }
    call->finish_message = bytes_copy(text);
    buf_deinit(&detail);
}

// The one batch that ends a unary call.
static void rpc_unary_end(struct rpc_call *call, const struct slice *message) {
    ASSERT(call->slot->method.kind == RPC_UNARY);
    bool before = atomic_exchange_explicit(&call->finishing, true, memory_order_relaxed);
    ASSERT(!before);
    struct rpc_batch batch;
    batch.count = 0;
    rpc_batch_metadata(&batch, call);
    if (message != NULL) { rpc_batch_message(&batch, call, *message); }
    rpc_batch_status(&batch, call);
    rpc_batch_start(&batch, call, RPC_OP_FINISH);
    rpc_call_unref(call);
}

void rpc_reply(struct rpc_call *call, struct slice message) {
    rpc_unary_end(call, &message);
}

static void rpc_unary_send(struct rpc_call *call) {
    struct rpc_batch batch;
    batch.count = 0;
    rpc_batch_metadata(&batch, call);
    rpc_batch_buffer(&batch, call);
    rpc_batch_status(&batch, call);
    rpc_batch_start(&batch, call, RPC_OP_FINISH);
    rpc_call_unref(call);
}

static void rpc_leave_reply(struct rpc_call *call, grpc_byte_buffer *message, size_t size) {
    ASSERT(call->slot->method.kind == RPC_UNARY);
    bool before = atomic_exchange_explicit(&call->finishing, true, memory_order_relaxed);
    ASSERT(!before && call->write_buffer == NULL);
    call->write_buffer = message;
    rpc_charge_unsent(call, size);
    rpc__poller_push(call->poller, call);
}

void rpc_reply_later(struct rpc_call *call, struct slice message) {
    rpc_leave_reply(call, rpc__byte_buffer(message), message.size);
}

// Takes what gathered as one message, or the first queued one; with the mutex held.
static void rpc_take_gathered(struct rpc_batch *batch, struct rpc_call *call) {
    ASSERT(call->write_buffer == NULL);
    struct buf queued;
    if (call->queue != NULL && rpc__dequeue(call, &queued)) {
        call->write_buffer = rpc__byte_buffer_steal(&queued);
        buf_deinit(&queued);
    } else {
        call->write_buffer = rpc__byte_buffer_steal(&call->gathered);
    }
    rpc_batch_buffer(batch, call);
    // Queued messages share a system call. A batch with headers would never complete with the hint.
    if (call->queue != NULL && batch->count == 1) { batch->ops[0].flags = GRPC_WRITE_BUFFER_HINT; }
}

// Sends what there is to send when no write is in flight, the end included. Takes and releases mu.
static void rpc_stream_push(struct rpc_call *call) {
    if (rpc_call_is_nested(call)) {
        call->nesting.changed(call->nesting.ctx);
        return;
    }
    struct rpc_batch batch;
    batch.count = 0;
    enum rpc_op op = RPC_OP_WRITE;
    (void)pthread_mutex_lock(&call->mu);
    if (call->writing || call->finish_started) {
        (void)pthread_mutex_unlock(&call->mu);
        return;
    }
    if (call->broken) {
        buf_reset(&call->gathered);
        rpc__drop_queue(call);
    }
    bool message = call->gathered.size > 0 || call->queue != NULL;
    if (message || call->finish_wanted) { rpc_batch_metadata(&batch, call); }
    if (message) {
        rpc_take_gathered(&batch, call);
        call->writing = true;
        call->writing_since_ns = loop_monotonic_ns();
        call->write_sizes[1] = call->write_sizes[0];
        call->write_sizes[0] = grpc_byte_buffer_length(call->write_buffer);
    }
    if (call->finish_wanted && call->queue == NULL) {
        call->finish_started = true;
        rpc_batch_status(&batch, call);
        op = RPC_OP_FINISH;
    }
    (void)pthread_mutex_unlock(&call->mu);
    if (batch.count > 0) { rpc_batch_start(&batch, call, op); }
}

static void rpc_stream_end(struct rpc_call *call, const struct rpc_error *error) {
    bool before = atomic_exchange_explicit(&call->finishing, true, memory_order_relaxed);
    ASSERT(!before);
    (void)pthread_mutex_lock(&call->mu);
    if (error != NULL) { rpc_note_error(call, error); }
    call->finish_wanted = true;
    (void)pthread_mutex_unlock(&call->mu);
    rpc_stream_push(call);
    rpc_call_unref(call);
}

void rpc_finish(struct rpc_call *call) {
    ASSERT(call->slot->method.kind != RPC_UNARY);
    rpc_stream_end(call, NULL);
}

void rpc_reply_take(struct rpc_call *call, struct buf *message) {
    const size_t size = message->size;
    if (call->bridge != NULL) {
        rpc__enqueue(call, message);
        rpc_stream_end(call, NULL);
    } else {
        rpc_leave_reply(call, rpc__byte_buffer_steal(message), size);
    }
    buf_deinit(message);
}

void rpc_count_as(struct rpc_call *call, enum status st) {
    call->counted_as = st;
}

void rpc_fail(struct rpc_call *call, const struct rpc_error *error) {
    if (call->slot->method.kind != RPC_UNARY || call->bridge != NULL) {
        rpc_stream_end(call, error);
        return;
    }
    rpc_note_error(call, error);
    rpc_unary_end(call, NULL);
}

// --- Streams ---

enum status rpc_gather(struct rpc_call *call, struct slice bytes) {
    ASSERT(call->slot->method.kind != RPC_UNARY);
    enum status st = STATUS_OK;
    (void)pthread_mutex_lock(&call->mu);
    ASSERT(!call->finish_wanted);
    if (!call->broken) {
        st = buf_append(&call->gathered, bytes);
        if (st == STATUS_OK) { rpc_charge_unsent(call, call->unsent_size + bytes.size); }
    }
    (void)pthread_mutex_unlock(&call->mu);
    return st;
}

void rpc_flush(struct rpc_call *call) {
    rpc_stream_push(call);
}

void rpc_flush_later(struct rpc_call *call) {
    (void)pthread_mutex_lock(&call->mu);
    const bool scheduled = call->writing || call->flush_queued;
    if (!scheduled) { call->flush_queued = true; }
    (void)pthread_mutex_unlock(&call->mu);
    if (scheduled) { return; }
    rpc_call_ref(call);
    rpc__poller_push(call->poller, call);
}

void rpc__reply_now(struct rpc_call *call) {
    if (call->slot->method.kind == RPC_UNARY) {
        rpc_unary_send(call);
        return;
    }
    (void)pthread_mutex_lock(&call->mu);
    call->flush_queued = false;
    (void)pthread_mutex_unlock(&call->mu);
    rpc_stream_push(call);
    rpc_call_unref(call);
}

size_t rpc_gathered(struct rpc_call *call) {
    (void)pthread_mutex_lock(&call->mu);
    size_t size = call->gathered.size;
    (void)pthread_mutex_unlock(&call->mu);
    return size;
}

void rpc_read(struct rpc_call *call) {
    ASSERT(call->slot->method.kind == RPC_BIDI_STREAM);
    if (call->bridge != NULL) {
        atomic_store(&call->wants_message, true);
        rpc_stream_push(call);
    }
    if (rpc_call_is_nested(call)) { return; }
    rpc_drop_message(call);
    rpc__receive(call, RPC_OP_READ);
}

void rpc_drop_message(struct rpc_call *call) {
    rpc__payload_reset(&call->payload);
}

void rpc__receive(struct rpc_call *call, enum rpc_op completion) {
    grpc_op op;
    memset(&op, 0, sizeof(op));
    op.op = GRPC_OP_RECV_MESSAGE;
    op.data.recv_message.recv_message = &call->payload.buffer;
    rpc__start(call, &op, 1, completion);
}

// --- Completions (poller threads); the batch's reference is dropped by the caller ---

void rpc__call_opened(struct rpc_call *call) {
    const struct rpc_method *method = &call->slot->method;
    if ((method->kind == RPC_UNARY && !method->watch_cancel) || rpc_call_is_nested(call)) {
        return;
    }
    grpc_op op;
    memset(&op, 0, sizeof(op));
    op.op = GRPC_OP_RECV_CLOSE_ON_SERVER;
    op.data.recv_close_on_server.cancelled = &call->close_cancelled;
    rpc__start(call, &op, 1, RPC_OP_CLOSE);
}

void rpc__on_close(struct rpc_call *call) {
    const struct rpc_method *method = &call->slot->method;
    if (call->close_cancelled == 0) { return; }
    atomic_store_explicit(&call->cancelled, true, memory_order_relaxed);
    if (atomic_load_explicit(&call->finishing, memory_order_relaxed)) { return; }
    MARK("rpc.call.cancelled");
    atomic_fetch_add_explicit(&call->server->cancelled, 1, memory_order_relaxed);
    if (method->handler->cancelled != NULL) { method->handler->cancelled(method->ctx, call); }
}

void rpc__on_read(struct rpc_call *call, bool ok) {
    const struct rpc_method *method = &call->slot->method;
    struct slice message;
    rpc__upload_end(call);
    if (!ok || call->payload.buffer == NULL) {
        // A stream that broke ends the same way; CLOSE tells the two apart.
        if (method->handler->half_closed != NULL) {
            method->handler->half_closed(method->ctx, call);
        }
        return;
    }
    enum status st = rpc__payload_view(&call->payload, &message);
    if (st != STATUS_OK) {
        (void)grpc_call_cancel_with_status(call->call, GRPC_STATUS_UNIMPLEMENTED,
                                           "compressed messages are not accepted", NULL);
        if (method->handler->half_closed != NULL) {
            method->handler->half_closed(method->ctx, call);
        }
        return;
    }
    method->handler->message(method->ctx, call, message);
}

void rpc__written(struct rpc_call *call) {
    if (call->write_buffer != NULL) { grpc_byte_buffer_destroy(call->write_buffer); }
    call->write_buffer = NULL;
}

void rpc__on_write(struct rpc_call *call, bool ok) {
    const struct rpc_method *method = &call->slot->method;
    (void)pthread_mutex_lock(&call->mu);
    ASSERT(call->writing);
    rpc__written(call);
    rpc_charge_unsent(call, call->gathered.size + call->queued_size);
    call->writing = false;
    if (!ok) { call->broken = true; }
    bool more = call->gathered.size > 0 || call->queue != NULL || call->finish_wanted;
    (void)pthread_mutex_unlock(&call->mu);
    if (more) {
        rpc_stream_push(call);
        return;
    }
    if (ok && method->handler->writable != NULL &&
        !atomic_load_explicit(&call->finishing, memory_order_relaxed)) {
        method->handler->writable(method->ctx, call);
    }
}

// --- Small questions ---

void *rpc_call_state(struct rpc_call *call) {
    return call->state;
}

void *rpc_call_pass(struct rpc_call *call) {
    return call->slot->gate != NULL ? call->state + call->slot->pass_at : NULL;
}

const char *rpc_call_method_name(const struct rpc_call *call) {
    return call->slot->meter.name;
}

struct rpc_call *rpc_call_of(void *state) {
    return (struct rpc_call *)(void *)((uint8_t *)state - offsetof(struct rpc_call, state));
}

uint64_t rpc_call_deadline_ns(const struct rpc_call *call) {
    if (rpc_call_is_nested(call)) { return call->nesting.deadline_ns; }
    // gRPC's monotonic clock has an origin of its own, so only the time left carries over.
    const gpr_timespec left = gpr_convert_clock_type(call->deadline, GPR_TIMESPAN);
    if (left.tv_sec >= UINT32_MAX) { return UINT64_MAX; }
    const int64_t now_ns = (int64_t)loop_monotonic_ns();
    if (left.tv_sec < -now_ns / GPR_NS_PER_SEC) { return 0; }
    return (uint64_t)(now_ns + left.tv_sec * GPR_NS_PER_SEC + left.tv_nsec);
}

bool rpc_call_is_cancelled(const struct rpc_call *call) {
    return atomic_load_explicit(&call->cancelled, memory_order_relaxed);
}
