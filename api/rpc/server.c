// SPDX-License-Identifier: Apache-2.0
// The server: completion queues, their threads, accepting, refusing and stopping. One poller is the
// default: it reads, decodes and posts to a loop, and a second one costs more in handing the epoll
// set back and forth than it gains until there are more cores than loops (measured: 16 us a call
// with one, 23 us with two). Every poller has its own queue, and accepts are posted on all of them.
#include "api/rpc/core_init.h"
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"
#include "dataplane/loop/clock.h"

#include <grpc/slice.h>

#include <stdio.h>
#include <time.h>

// Few accepts stay posted: each is an outstanding tag, and a core built with its assertions on, as
// Debian's is, looks for every completed tag in the list of all of them (measured: 3 us a call with
// 256 accepts for each of 20 methods). What finds none waits in the core until the next is posted,
// which accepting does first.
enum {
    RPC_ACCEPT_COUNT = 2,
    RPC_ACCEPT_COUNT_SHARED = 16,  // with several pollers, which take over what one cannot accept
    RPC_ACCEPT_COUNT_UNKNOWN = 4,
    RPC_CALLS_MAX = 16384,
    RPC_STREAMS_MAX = 4096,
    RPC_STREAM_BYTES_MAX = 32 << 20,
    RPC_RETRY_AFTER_MS = 50,
};
static const uint64_t RPC_BYTES_MAX = UINT64_C(256) << 20;

// --- Accepting ---

static void rpc_refuse(struct rpc_call *call, const struct rpc_error *error) {
    rpc__call_opened(call);
    rpc_fail(call, error);
}

void rpc__refuse_overload(struct rpc_call *call, enum rpc_pool pool) {
    MARK("rpc.call.refused");
    atomic_fetch_add_explicit(&call->server->refused, 1, memory_order_relaxed);
    const struct rpc_error error = rpc_pool_error(call, pool);
    rpc_refuse(call, &error);
}

static void rpc_refuse_payload(struct rpc_call *call, enum status st) {
    struct rpc_error error = {.status = st};
    if (st == STATUS_NOT_SUPPORTED) {
        error.message = SLICE_LITERAL("compressed messages are not accepted");
    } else {
        error.message =
            SLICE_LITERAL("the request has no message, or its message exceeds the size limit");
        error.limit = RPC_MESSAGE_SIZE_MAX;
    }
    rpc_refuse(call, &error);
}

// A stream is listed once it has started, so that a stop drains only started ones; one that
// starts while rpc_stop walks the list is drained here.
static void rpc_open_stream(struct rpc_call *call, struct slice request) {
    const struct rpc_method *method = &call->slot->method;
    rpc_call_ref(call);
    method->handler->start(method->ctx, call, request);
    rpc__stream_add(call);
    if (atomic_load_explicit(&call->server->stopping, memory_order_acquire)) {
        rpc__stream_drain(call);
    }
    rpc_call_unref(call);
}

void rpc__open(struct rpc_call *call, struct slice request) {
    const struct rpc_method *method = &call->slot->method;
    if (atomic_load_explicit(&call->server->stopping, memory_order_acquire)) {
        struct rpc_error error = {.status = STATUS_UNAVAILABLE,
                                  .message = SLICE_LITERAL("the server is stopping")};
        rpc_refuse(call, &error);
        return;
    }
    struct rpc_error refusal;
    if (rpc__migration_refuses(call, &refusal)) {
        rpc_refuse(call, &refusal);
        return;
    }
    rpc__call_opened(call);
    const struct rpc_gate *gate = call->slot->gate;
    if (gate != NULL && !gate->admit(gate->ctx, call, call->slot->rule, request)) { return; }
    if (method->kind == RPC_UNARY) {
        method->handler->start(method->ctx, call, request);
    } else {
        rpc_open_stream(call, request);
    }
}

void rpc__on_request(struct rpc_call *call) {
    rpc__upload_end(call);
    // It may have been refused while it arrived.
    if (atomic_load_explicit(&call->finishing, memory_order_relaxed)) { return; }
    struct slice request = SLICE_EMPTY;
    const enum status st = rpc__payload_view(&call->payload, &request);
    if (st != STATUS_OK) {
        rpc_refuse_payload(call, st);
    } else if (rpc_pool_take(call, RPC_POOL_REQUESTS, request.size)) {
        rpc__open(call, request);
    } else {
        rpc_drop_message(call);
        rpc__refuse_overload(call, RPC_POOL_REQUESTS);
    }
}

static void rpc_admit(struct rpc_call *call) {
    const struct rpc_slot *slot = call->slot;
    struct err err;
    struct rpc_error error;
    rpc__identify(call);
    rpc__reader_add(call);
    if (rpc__cluster_refuses(call, &err, &error) || rpc__epoch_refuses(call, &error)) {
        rpc_refuse(call, &error);
    } else if (!rpc_pool_take(call, slot->pool, 1)) {
        rpc__refuse_overload(call, slot->pool);
    } else if (slot->method.kind == RPC_BIDI_STREAM || slot->handle == NULL) {
        rpc__open(call, SLICE_EMPTY);
    } else {
        rpc__receive(call, RPC_OP_REQUEST);
    }
}

// The event of an accept was taken, and what it brought is counted.
static void rpc_accept_taken(struct rpc_server *server) {
    if (atomic_fetch_sub(&server->posted, 1) > 1) { return; }
    (void)pthread_mutex_lock(&server->mu);
    (void)pthread_cond_broadcast(&server->changed);
    (void)pthread_mutex_unlock(&server->mu);
}

void rpc__on_accept(struct rpc_call *call, bool ok) {
    struct rpc_server *server = call->server;
    if (!ok) {
        rpc__recycle(call);
        rpc_accept_taken(server);
        return;
    }
    call->counted_as = STATUS_OK;
    call->accepted_ns = loop_monotonic_ns();
    atomic_store_explicit(&call->refs, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&server->calls, 1, memory_order_relaxed);
    atomic_fetch_add(&server->in_flight, 1);
    rpc__post_accept(call->slot, call->poller);
    rpc_accept_taken(server);
    rpc_admit(call);
}

static void rpc_unknown_start(void *ctx, struct rpc_call *call, struct slice request) {
    struct rpc_server *server = ctx;
    (void)request;
    MARK("rpc.call.unknown_method");
    atomic_fetch_add_explicit(&server->unknown, 1, memory_order_relaxed);
    char text[192];
    grpc_slice path = call->details.method;
    int shown = (int)(GRPC_SLICE_LENGTH(path) < 100 ? GRPC_SLICE_LENGTH(path) : 100);
    (void)snprintf(text, sizeof(text), "no such method: %.*s", shown,
                   (const char *)GRPC_SLICE_START_PTR(path));
    const struct rpc_listener_config *config = &call->slot->method.listener->config;
    const struct slice name = slice_make(GRPC_SLICE_START_PTR(path), GRPC_SLICE_LENGTH(path));
    const char *advice = config->explain != NULL ? config->explain(name) : NULL;
    struct rpc_error error = {.status = STATUS_NOT_SUPPORTED,
                              .message = slice_from_string(advice != NULL ? advice : text)};
    rpc_fail(call, &error);
}

static const struct rpc_handler rpc_unknown_handler = {.start = rpc_unknown_start};

// --- Making and stopping ---

static void rpc_defaults(struct rpc_config *config) {
    config->address = NULL;
    if (config->poller_count == 0) { config->poller_count = 1; }
    if (config->accept_count == 0) {
        config->accept_count =
            config->poller_count == 1 ? RPC_ACCEPT_COUNT : RPC_ACCEPT_COUNT_SHARED;
    }
    if (config->calls_max == 0) { config->calls_max = RPC_CALLS_MAX; }
    if (config->bytes_max == 0) { config->bytes_max = RPC_BYTES_MAX; }
    if (config->reply_bytes_max == 0) { config->reply_bytes_max = RPC_BYTES_MAX; }
    if (config->stream_bytes_max == 0) { config->stream_bytes_max = RPC_STREAM_BYTES_MAX; }
    if (config->streams_max == 0) { config->streams_max = RPC_STREAMS_MAX; }
    if (config->retry_after_ms == 0) { config->retry_after_ms = RPC_RETRY_AFTER_MS; }
}

static void rpc_init_waiting(struct rpc_server *self) {
    int error = pthread_mutex_init(&self->mu, NULL);
    error |= pthread_cond_init(&self->changed, NULL);
    ASSERT(error == 0);
}

static enum status rpc_bind(struct rpc_server *self, const char *address, struct err *err) {
    for (uint32_t i = 0; i < self->config.poller_count; i++) {
        rpc__poller_init(&self->pollers[i], self, i);
    }
    const struct rpc_listener_config config = {.address = address,
                                               .tls = self->config.tls,
                                               .gate = self->config.gate,
                                               .message_size_max = RPC_MESSAGE_SIZE_MAX};
    struct rpc_listener *listener = NULL;
    return rpc_listener_create(self, &config, &listener, err);
}

enum status rpc_create(const struct rpc_config *config, struct rpc_server **out_server,
                       struct err *err) {
    ASSERT(config->poller_count <= RPC_POLLERS_MAX);
    rpc_core_init();
    grpc_init();
    struct rpc_server *self = mem_alloc(sizeof(*self));
    self->config = *config;
    rpc_defaults(&self->config);
    self->descriptors = bytes_copy(config->descriptors);
    rpc_init_waiting(self);
    self->admission = rpc__admission_create();
    rpc_pool_set_capacity(self, RPC_POOL_CALLS, self->config.calls_max);
    rpc_pool_set_capacity(self, RPC_POOL_REQUESTS, self->config.bytes_max);
    // Larger than the pool of requests, which can refuse a message without ending its stream.
    rpc_pool_set_capacity(self, RPC_POOL_UPLOADS, 2 * self->config.bytes_max);
    rpc_pool_set_capacity(self, RPC_POOL_REPLIES, self->config.reply_bytes_max);
    rpc__health_init(self);
    self->epochs =
        (struct rpc_epochs){.started_ns = loop_monotonic_ns(), .mu = PTHREAD_MUTEX_INITIALIZER};
    enum status st = rpc_bind(self, config->address, err);
    if (st != STATUS_OK) {
        rpc_destroy(self);
        return st;
    }
    if (config->descriptors.size > 0) { rpc__reflection_register(self); }
    *out_server = self;
    return STATUS_OK;
}

void rpc_register(struct rpc_server *self, const struct rpc_method *method) {
    rpc__register_in(self, method, RPC_POOL_CALLS);
}

void rpc__register_in(struct rpc_server *self, const struct rpc_method *method,
                      enum rpc_pool pool) {
    ASSERT(!self->started);
    ASSERT(self->slot_count < RPC_METHODS_MAX);
    ASSERT(method->handler->start != NULL);
    ASSERT(!method->may_be_recalled || method->handler->drain != NULL);
    ASSERT((method->kind == RPC_BIDI_STREAM) == (method->handler->message != NULL));
    struct rpc_slot *slot = rpc__slot_create(self, method, pool);
    slot->handle = grpc_server_register_method(slot->method.listener->core, method->path, NULL,
                                               GRPC_SRM_PAYLOAD_NONE, 0);
    ASSERT(slot->handle != NULL);  // NULL: registered twice
    self->slots[self->slot_count++] = slot;
    if (slot->method.listener == &self->listeners[0]) { rpc__health_add(self, method->path); }
}

void rpc_set_burst_end(struct rpc_server *self, void (*burst_end)(void *ctx), void *ctx) {
    ASSERT(!self->started);
    self->burst_end = burst_end;
    self->burst_ctx = ctx;
}

static void rpc_register_unknown(struct rpc_server *self, struct rpc_listener *listener) {
    struct rpc_method method = {
        .path = "", .handler = &rpc_unknown_handler, .ctx = self, .listener = listener};
    struct rpc_slot *slot = rpc__slot_create(self, &method, RPC_POOL_CALLS);
    slot->accept_count = RPC_ACCEPT_COUNT_UNKNOWN;
    self->slots[self->slot_count++] = slot;
}

void rpc_start(struct rpc_server *self) {
    ASSERT(!self->started);
    self->started = true;
    for (uint32_t i = 0; i < self->listener_count; i++) {
        rpc_register_unknown(self, &self->listeners[i]);
        grpc_server_start(self->listeners[i].core);
    }
    for (uint32_t s = 0; s < self->slot_count; s++) {
        for (uint32_t i = 0; i < self->slots[s]->accept_count; i++) {
            rpc__post_accept(self->slots[s], &self->pollers[i % self->config.poller_count]);
        }
    }
    for (uint32_t i = 0; i < self->config.poller_count; i++) {
        if (pthread_create(&self->pollers[i].thread, NULL, rpc__poll, &self->pollers[i]) != 0) {
            // Threads are made at the start of the process; without them there is no node.
            FATAL("cannot start a gRPC poller thread");
        }
        (void)pthread_setname_np(self->pollers[i].thread, "rpc-poller");
    }
    (void)sem_init(&self->keepalive_stop, 0, 0);
    if (pthread_create(&self->keepalive_thread, NULL, rpc__close_silent, self) != 0) {
        FATAL("cannot start the keepalive thread");
    }
    (void)pthread_setname_np(self->keepalive_thread, "rpc-keepalive");
}

uint16_t rpc_port(const struct rpc_server *self) {
    return self->listeners[0].port;
}

static void rpc_wait_calls(struct rpc_server *self, uint32_t drain_ms) {
    const struct timespec until = system_time_after(drain_ms * UINT64_C(1000000));
    int timeout = 0;
    (void)pthread_mutex_lock(&self->mu);
    while (atomic_load_explicit(&self->in_flight, memory_order_acquire) > 0 && timeout == 0) {
        timeout = pthread_cond_clockwait(&self->changed, &self->mu, CLOCK_MONOTONIC, &until);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

// With several queues an accepted call may still lie in one when another tells that the server has
// ended. `posted` is read first: an accept that is no longer posted is in flight.
static bool rpc_has_ended(const struct rpc_server *self) {
    return self->shut_down == self->listener_count && atomic_load(&self->posted) == 0 &&
           atomic_load(&self->in_flight) == 0;
}

static void rpc_wait_end(struct rpc_server *self) {
    (void)pthread_mutex_lock(&self->mu);
    while (!rpc_has_ended(self)) {
        (void)pthread_cond_wait(&self->changed, &self->mu);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

void rpc_stop(struct rpc_server *self, uint32_t drain_ms) {
    ASSERT(self->started && !self->stopped);
    atomic_store_explicit(&self->stopping, true, memory_order_release);
    rpc__health_stop(self);
    rpc__streams_drain(self);
    // What arrives once the core shuts down is told CANCELLED, which says nothing of a commit: most
    // clients shall hear our own refusal, and go elsewhere.
    const uint32_t refuse_ms = drain_ms / 10;
    system_sleep_ns(refuse_ms * UINT64_C(1000000));
    for (uint32_t i = 0; i < self->listener_count; i++) {
        grpc_server_shutdown_and_notify(self->listeners[i].core, self->pollers[0].cq,
                                        &self->shutdown_tag);
    }
    rpc_wait_calls(self, drain_ms - refuse_ms);
    // Also closes connections that are idle, which would otherwise wait for a ping of theirs.
    for (uint32_t i = 0; i < self->listener_count; i++) {
        grpc_server_cancel_all_calls(self->listeners[i].core);
    }
    rpc_wait_end(self);
    for (uint32_t i = 0; i < self->config.poller_count; i++) {
        rpc__poller_shutdown(&self->pollers[i]);
    }
    for (uint32_t i = 0; i < self->config.poller_count; i++) {
        (void)pthread_join(self->pollers[i].thread, NULL);
    }
    (void)sem_post(&self->keepalive_stop);
    (void)pthread_join(self->keepalive_thread, NULL);
    (void)sem_destroy(&self->keepalive_stop);
    self->stopped = true;
}

// The core wants its queues drained and its server shut down even when it never started.
static void rpc_discard_core(struct rpc_server *self) {
    if (!self->started) {
        for (uint32_t i = 0; i < self->listener_count; i++) {
            grpc_server *core = self->listeners[i].core;
            grpc_server_shutdown_and_notify(core, self->pollers[0].cq, &self->shutdown_tag);
            grpc_server_cancel_all_calls(core);
            (void)grpc_completion_queue_next(self->pollers[0].cq,
                                             gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
        }
        for (uint32_t i = 0; i < self->config.poller_count; i++) {
            grpc_completion_queue_shutdown(self->pollers[i].cq);
            (void)grpc_completion_queue_next(self->pollers[i].cq,
                                             gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
        }
    }
    for (uint32_t i = 0; i < self->listener_count; i++) {
        grpc_server_destroy(self->listeners[i].core);
        if (self->listeners[i].port != 0) { rpc_unmark_client_port(self->listeners[i].port); }
    }
    for (uint32_t i = 0; i < self->config.poller_count; i++) {
        rpc__poller_deinit(&self->pollers[i]);
    }
}

void rpc_destroy(struct rpc_server *self) {
    if (self == NULL) { return; }
    ASSERT(!self->started || self->stopped);
    rpc_discard_core(self);
    for (uint32_t i = 0; i < self->slot_count; i++) {
        rpc__slot_destroy(self->slots[i]);
    }
    rpc__health_deinit(self);
    rpc__admission_destroy(self->admission);
    bytes_unref(self->descriptors);
    (void)pthread_cond_destroy(&self->changed);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
    grpc_shutdown();
}

void rpc_stats(const struct rpc_server *self, struct rpc_stats *out) {
    *out = (struct rpc_stats){
        .calls = atomic_load_explicit(&self->calls, memory_order_relaxed),
        .refused = atomic_load_explicit(&self->refused, memory_order_relaxed),
        .unknown = atomic_load_explicit(&self->unknown, memory_order_relaxed),
        .cancelled = atomic_load_explicit(&self->cancelled, memory_order_relaxed),
        .in_flight = atomic_load_explicit(&self->in_flight, memory_order_relaxed),
        .bytes_in_flight = rpc_pool_stats(self, RPC_POOL_REQUESTS).used,
        .connections_refused = rpc__accept_refused(),
    };
}
