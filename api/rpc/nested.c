// SPDX-License-Identifier: Apache-2.0
// A nested call is an ordinary struct rpc_call, so handlers and the gate need no second code path.
// It borrows its parent's grpc_call and metadata for reading, and starts no operation on them.
#include "api/rpc/nested.h"

#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"

bool rpc_call_is_nested(const struct rpc_call *call) {
    return call->nesting.changed != NULL;
}

struct rpc_call *rpc_call_parent(const struct rpc_call *call) {
    return call->nesting.parent;
}

struct rpc_slot *rpc_nested_method(const struct rpc_call *call, const char *path) {
    return rpc__listener_method(call->slot->method.listener, path);
}

struct rpc_call *rpc_nested_start(const struct rpc_nesting *nesting, struct rpc_slot *slot,
                                  struct slice request) {
    struct rpc_call *parent = nesting->parent;
    ASSERT(slot->method.kind != RPC_UNARY);
    ASSERT(slot->method.handler->cancelled != NULL);
    struct rpc_call *call = rpc__call_create(slot);
    rpc_call_ref(parent);
    atomic_store(&call->refs, 2);  // the handler and the creator
    call->nesting = *nesting;
    call->call = parent->call;
    call->metadata = parent->metadata;
    call->owner = parent->owner;
    call->user = parent->user;
    call->accepted_ns = loop_monotonic_ns();
    if (slot->gate != NULL) { (void)slot->gate->identify(slot->gate->ctx, call, slot->rule); }
    if (rpc_pool_take(call, slot->pool, 1)) {
        rpc__open(call, request);
    } else {
        rpc__refuse_overload(call, slot->pool);
    }
    return call;
}

void rpc_nested_send(struct rpc_call *call, struct slice message) {
    const struct rpc_method *method = &call->slot->method;
    ASSERT(rpc_call_is_nested(call));
    ASSERT(!rpc_call_is_cancelled(call));
    method->handler->message(method->ctx, call, message);
}

bool rpc_nested_take(struct rpc_call *call, struct buf *out_message) {
    (void)pthread_mutex_lock(&call->mu);
    const bool has_message = call->gathered.size > 0;
    if (has_message) {
        *out_message = call->gathered;
        buf_init(&call->gathered, call->server->config.stream_bytes_max);
        rpc_pool_resize(call, RPC_POOL_REPLIES, &call->unsent_size, 0);
    }
    (void)pthread_mutex_unlock(&call->mu);
    return has_message;
}

bool rpc_nested_has_finished(struct rpc_call *call, struct slice *out_error) {
    (void)pthread_mutex_lock(&call->mu);
    const bool has_finished = call->finish_wanted;
    *out_error = call->finish_detail != NULL ? bytes_slice(call->finish_detail) : SLICE_EMPTY;
    (void)pthread_mutex_unlock(&call->mu);
    return has_finished;
}

void rpc_nested_cancel(struct rpc_call *call) {
    const struct rpc_method *method = &call->slot->method;
    ASSERT(rpc_call_is_nested(call));
    if (atomic_load(&call->finishing) || atomic_exchange(&call->cancelled, true)) { return; }
    method->handler->cancelled(method->ctx, call);
}

void rpc__nested_destroy(struct rpc_call *call) {
    // Cancellation is the normal end of a read-only transaction, and of a scan with more pages.
    const enum status st = call->finish_status;
    rpc_meter_count(&call->slot->meter,
                    st == STATUS_OK || st == STATUS_CANCELLED ? call->counted_as : st);
    grpc_metadata_array_init(&call->metadata);
    bytes_unref(call->finish_detail);
    bytes_unref(call->finish_message);
    rpc__call_destroy(call);
}

// --- Bridged calls ---
// A bridged call is a nested call without a parent: it has its own metadata and peer.

static void copy_metadata(const char *const *texts, grpc_metadata_array *out) {
    while (texts[2 * out->count] != NULL) {
        out->count++;
    }
    out->metadata = mem_alloc_array(out->count + 1, sizeof(*out->metadata));
    for (size_t i = 0; i < out->count; i++) {
        out->metadata[i].key = grpc_slice_from_copied_string(texts[2 * i]);
        out->metadata[i].value = grpc_slice_from_copied_string(texts[2 * i + 1]);
    }
}

struct rpc_call *rpc_bridge_open(struct rpc_listener *listener, const char *path,
                                 const struct rpc_bridge *bridge) {
    ASSERT((bridge->proof == RPC_PLAIN) == (listener->config.tls == NULL));
    struct rpc_call *call = rpc__call_create(rpc__listener_method(listener, path));
    atomic_store(&call->refs, 2);  // the handler and the creator
    call->bridge = bridge;
    call->nesting = (struct rpc_nesting){NULL, UINT64_MAX, bridge->changed, bridge->ctx};
    call->accepted_ns = loop_monotonic_ns();
    copy_metadata(bridge->metadata, &call->metadata);
    rpc__identify(call);
    return call;
}

void rpc_bridge_start(struct rpc_call *call, struct slice request) {
    if (!rpc_pool_take(call, call->slot->pool, 1)) {
        rpc__refuse_overload(call, call->slot->pool);
    } else if (!rpc_pool_take(call, RPC_POOL_REQUESTS, request.size)) {
        rpc__refuse_overload(call, RPC_POOL_REQUESTS);
    } else {
        rpc__open(call, request);
    }
    if (call->server->burst_end != NULL) { call->server->burst_end(call->server->burst_ctx); }
}

bool rpc_bridge_wants_message(struct rpc_call *call) {
    return atomic_exchange(&call->wants_message, false);
}

void rpc_bridge_half_close(struct rpc_call *call) {
    const struct rpc_method *method = &call->slot->method;
    if (method->handler->half_closed != NULL) { method->handler->half_closed(method->ctx, call); }
}

bool rpc_bridge_take(struct rpc_call *call, struct buf *out_message) {
    const struct rpc_method *method = &call->slot->method;
    (void)pthread_mutex_lock(&call->mu);
    const bool has_message = rpc__dequeue(call, out_message);
    const bool is_writable = has_message && call->queue == NULL && !call->finish_wanted;
    rpc_pool_resize(call, RPC_POOL_REPLIES, &call->unsent_size, call->queued_size);
    (void)pthread_mutex_unlock(&call->mu);
    if (is_writable && method->handler->writable != NULL) {
        method->handler->writable(method->ctx, call);
    }
    return has_message;
}

bool rpc_bridge_has_finished(struct rpc_call *call, struct rpc_error *out) {
    (void)pthread_mutex_lock(&call->mu);
    const bool has_finished = call->finish_wanted && call->queue == NULL;
    *out = (struct rpc_error){call->finish_status, .message = bytes_slice(call->finish_message)};
    (void)pthread_mutex_unlock(&call->mu);
    return has_finished;
}

void rpc__bridge_destroy(struct rpc_call *call) {
    const struct rpc_bridge *bridge = call->bridge;
    if (call->slot->method.kind == RPC_UNARY) {
        rpc_meter_time(&call->slot->meter, loop_monotonic_ns() - call->accepted_ns);
    }
    for (size_t i = 0; i < call->metadata.count; i++) {
        grpc_slice_unref(call->metadata.metadata[i].key);
        grpc_slice_unref(call->metadata.metadata[i].value);
    }
    mem_free(call->metadata.metadata);
    rpc__drop_queue(call);
    rpc__nested_destroy(call);
    bridge->released(bridge->ctx);
}
