// SPDX-License-Identifier: Apache-2.0
// A nested call is an ordinary struct rpc_call, so handlers and the gate need no second code path.
// It borrows its parent's grpc_call and metadata for reading, and starts no operation on them.
#include "api/rpc/nested.h"

#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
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
