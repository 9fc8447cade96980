// SPDX-License-Identifier: Apache-2.0
// Bounds the memory of messages that have not fully arrived, or that no handler has read yet.
//
// gRPC buffers a message until it is complete, and its API reveals neither the size nor the
// progress. Its resource quota resets streams at random, including those of root and of health
// checks. Counting the bytes of sockets cannot tell an idle stream from one that is sending.
//
// So this file replaces the function with which gRPC peeks at a message's length prefix. gRPC
// calls it whenever data arrives for a pending read. A large message reserves its full size at
// once, so an admitted one can always complete. If the pool refuses it, its call ends. A stream
// first answers its earlier messages, unless refused messages pile up meanwhile.
//
// Without a pending read, gRPC buffers a stream's whole HTTP/2 window, which bandwidth probing
// raises to 4 MiB or more. A second hook charges that backlog to the same pool. What does not fit
// counts like a refused message.
//
// hooks.c detects a gRPC library that bypasses these functions.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#define DELIVER_SYMBOL \
    "_Z39grpc_chttp2_maybe_complete_recv_messageP21grpc_chttp2_transportP18grpc_chttp2_stream"
#if RPC_CORE_IS_NEW
#define PEEK_SYMBOL "_Z40grpc_slice_buffer_copy_first_into_bufferPK17grpc_slice_buffermPv"
#else
#define PEEK_SYMBOL "_Z40grpc_slice_buffer_copy_first_into_bufferP17grpc_slice_buffermPv"
#endif

enum {
    PREFIX_SIZE = 5,       // a flag, then the size in network byte order
    CALL_SPAN = 12 << 10,  // a grpc_call contains its receive buffer, at an offset of about 8 KiB
    BUCKET_COUNT = 4099,
};

// Process-wide, because gRPC passes no context.
static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static struct rpc_call *readers[BUCKET_COUNT];          // guarded by mu
static void (*deliver)(void *transport, void *stream);  // gRPC's own DELIVER_SYMBOL
// Of the receive buffer in gRPC's stream; 0 until the first peek. Relaxed: it has only one value.
static atomic_size_t buffer_offset;
static atomic_uintptr_t first_buffer;

// The call of `deliver` that this thread is in.
static _Thread_local struct delivery {
    const void *stream;
    bool is_upload;  // a pending read waits for the rest of a large message
} delivery;

static struct rpc_call **bucket_of(uintptr_t address) {
    return &readers[address / CALL_SPAN % BUCKET_COUNT];
}

// The buffer belongs to the nearest call below it. Addresses are only compared.
static struct rpc_call *reader_of(const grpc_slice_buffer *buffer) {
    struct rpc_call *nearest = NULL;
    uintptr_t offset_min = CALL_SPAN;
    for (uintptr_t back = 0; back <= CALL_SPAN; back += CALL_SPAN) {
        struct rpc_call *call = *bucket_of((uintptr_t)buffer - back);
        for (; call != NULL; call = call->reader.next) {
            const uintptr_t offset = (uintptr_t)buffer - (uintptr_t)call->call;
            if (offset >= offset_min) { continue; }
            offset_min = offset;
            nearest = call;
        }
    }
    return nearest;
}

// --- Inside gRPC's transport, on any thread ---

// An empty batch completes at once, which hands the decision to the call's poller.
static void notify(struct rpc_call *call, enum rpc_upload_state state) {
    call->upload.state = state;
    rpc__start(call, NULL, 0, RPC_OP_UPLOAD);
}

static void set_backlog(struct rpc_call *call, uint64_t size) {
    struct rpc_backlog *backlog = &call->backlog;
    struct rpc_server *server = call->server;
    if (size <= backlog->charged ||
        rpc_pool_admits(call, RPC_POOL_UPLOADS, size - backlog->charged)) {
        rpc_pool_resize(call, RPC_POOL_UPLOADS, &backlog->charged, size);
    }
    const uint64_t before = backlog->excess;
    backlog->excess = size - backlog->charged;
    server->upload_excess += backlog->excess - before;
    if (backlog->excess > before && server->upload_excess > server->config.bytes_max &&
        !backlog->is_overrun) {
        backlog->is_overrun = true;
        rpc__start(call, NULL, 0, RPC_OP_UPLOAD);
    }
}

static void note_progress(struct rpc_call *call, uint32_t size, size_t received) {
    struct rpc_upload *upload = &call->upload;
    struct rpc_server *server = call->server;
    if (received >= size) {
        upload->state = RPC_UPLOAD_DECIDED;
    } else if (upload->state == RPC_UPLOAD_IDLE) {
        upload->size = size;
        set_backlog(call, 0);  // the reservation replaces it
        notify(call, RPC_UPLOAD_STARTED);
    } else if (upload->state == RPC_UPLOAD_DRAINING) {
        server->upload_excess += received - upload->excess;
        upload->excess = received;
        if (server->upload_excess > server->config.bytes_max) { notify(call, RPC_UPLOAD_OVERRUN); }
    }
}

// Replaces grpc_slice_buffer_copy_first_into_buffer, in the way that accept.c replaces accept4.
void rpc__peek(const grpc_slice_buffer *buffer, size_t size, uint8_t *out) __asm__(PEEK_SYMBOL)
    __attribute__((used, visibility("default")));
void rpc__peek(const grpc_slice_buffer *buffer, size_t size, uint8_t *out) {
    ASSERT(buffer->length >= size);
    for (size_t i = 0, at = 0; at < size; i++) {
        const size_t part = min_u64(GRPC_SLICE_LENGTH(buffer->slices[i]), size - at);
        memcpy(out + at, GRPC_SLICE_START_PTR(buffer->slices[i]), part);
        at += part;
    }
    if (size != PREFIX_SIZE || delivery.stream == NULL) { return; }
    if (atomic_load_explicit(&buffer_offset, memory_order_relaxed) == 0) {
        const size_t offset = (uintptr_t)buffer - (uintptr_t)delivery.stream;
        if (offset >= CALL_SPAN) { return; }
        first_buffer = (uintptr_t)buffer;
        atomic_store_explicit(&buffer_offset, offset, memory_order_relaxed);
    }
    uint32_t declared = 0;
    memcpy(&declared, out + 1, sizeof(declared));
    if (ntohl(declared) <= RPC_SMALL_SIZE) { return; }
    delivery.is_upload = buffer->length - PREFIX_SIZE < ntohl(declared);
    (void)pthread_mutex_lock(&mu);
    struct rpc_call *call = reader_of(buffer);
    if (call != NULL) { note_progress(call, ntohl(declared), buffer->length - PREFIX_SIZE); }
    (void)pthread_mutex_unlock(&mu);
}

// Returns NULL if the stream's receive buffer is nearly empty, or has not been located yet.
static const grpc_slice_buffer *large_buffer_of(const char *stream) {
    const size_t offset = atomic_load_explicit(&buffer_offset, memory_order_relaxed);
    const grpc_slice_buffer *buffer = (const void *)(stream + offset);
    return offset != 0 && buffer->length > PREFIX_SIZE + RPC_SMALL_SIZE ? buffer : NULL;
}

static void find_deliver(void) {
    const void *symbol = dlsym(RTLD_NEXT, DELIVER_SYMBOL);
    ASSERT(symbol != NULL);
    memcpy(&deliver, &symbol, sizeof(deliver));
}

// Wraps grpc_chttp2_maybe_complete_recv_message, which runs after each data frame and at the start
// of each read, and which peeks if a read is pending.
void rpc__deliver(void *transport, void *stream) __asm__(DELIVER_SYMBOL)
    __attribute__((used, visibility("default")));
void rpc__deliver(void *transport, void *stream) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, find_deliver);
    const grpc_slice_buffer *before = large_buffer_of(stream);
    delivery = (struct delivery){.stream = stream};
    deliver(transport, stream);
    delivery.stream = NULL;
    const grpc_slice_buffer *after = large_buffer_of(stream);
    if (delivery.is_upload || (before == NULL && after == NULL)) { return; }
    (void)pthread_mutex_lock(&mu);
    struct rpc_call *call = reader_of(after != NULL ? after : before);
    if (call != NULL) { set_backlog(call, after != NULL ? after->length : 0); }
    (void)pthread_mutex_unlock(&mu);
}

bool rpc__uploads_saw(const grpc_call *call) {
    return call != NULL && first_buffer - (uintptr_t)call < CALL_SPAN;
}

// --- Readers ---

void rpc__reader_add(struct rpc_call *call) {
    struct rpc_call **bucket = bucket_of((uintptr_t)call->call);
    (void)pthread_mutex_lock(&mu);
    DL_PREPEND2(*bucket, call, reader.previous, reader.next);
    (void)pthread_mutex_unlock(&mu);
}

void rpc__reader_remove(struct rpc_call *call) {
    struct rpc_call **bucket = bucket_of((uintptr_t)call->call);
    (void)pthread_mutex_lock(&mu);
    DL_DELETE2(*bucket, call, reader.previous, reader.next);
    set_backlog(call, 0);
    call->backlog.is_overrun = false;
    (void)pthread_mutex_unlock(&mu);
}

// Clients recognize the text, which is that of gRPC 1.51. Newer versions add a prefix to theirs.
static bool refuses_size(struct rpc_call *call, size_t size) {
    const uint32_t size_max = call->slot->method.listener->config.message_size_max;
    if (size <= size_max) { return false; }
    char text[80];
    (void)snprintf(text, sizeof(text), "Received message larger than max (%zu vs. %u)", size,
                   size_max);
    (void)grpc_call_cancel_with_status(call->call, GRPC_STATUS_RESOURCE_EXHAUSTED, text, NULL);
    return true;
}

void rpc__upload_end(struct rpc_call *call) {
    struct rpc_payload *payload = &call->payload;
    if (payload->buffer != NULL && refuses_size(call, grpc_byte_buffer_length(payload->buffer))) {
        grpc_byte_buffer_destroy(payload->buffer);
        payload->buffer = NULL;
    }
    rpc_pool_release(call, RPC_POOL_UPLOADS, call->upload.reserved);
    (void)pthread_mutex_lock(&mu);
    call->server->upload_excess -= call->upload.excess;
    call->upload = (struct rpc_upload){0};
    (void)pthread_mutex_unlock(&mu);
}

// --- Decisions, on the call's poller ---

static bool advance(struct rpc_call *call, enum rpc_upload_state from, enum rpc_upload_state to) {
    (void)pthread_mutex_lock(&mu);
    const bool advances = call->upload.state == from;
    if (advances) { call->upload.state = to; }
    (void)pthread_mutex_unlock(&mu);
    return advances;
}

static bool refuses_backlog(struct rpc_call *call) {
    (void)pthread_mutex_lock(&mu);
    const bool is_overrun = call->backlog.is_overrun;
    (void)pthread_mutex_unlock(&mu);
    if (is_overrun) { rpc__count_refusal(call, RPC_POOL_UPLOADS); }
    return is_overrun;
}

void rpc__on_upload(struct rpc_call *call) {
    const struct rpc_error error = rpc_pool_error(call, RPC_POOL_UPLOADS);
    if (advance(call, RPC_UPLOAD_OVERRUN, RPC_UPLOAD_DECIDED) || refuses_backlog(call)) {
        // Not OVERLOADED, which would promise that unanswered commits were not applied.
        (void)grpc_call_cancel_with_status(call->call, GRPC_STATUS_UNAVAILABLE,
                                           (const char *)error.message.data, NULL);
    }
    if (!advance(call, RPC_UPLOAD_STARTED, RPC_UPLOAD_DECIDED)) { return; }
    if (refuses_size(call, call->upload.size)) { return; }
    if (rpc_pool_take(call, RPC_POOL_UPLOADS, call->upload.size)) {
        call->upload.reserved = call->upload.size;
    } else if (call->slot->method.kind != RPC_BIDI_STREAM) {
        rpc__refuse_overload(call, RPC_POOL_UPLOADS);
    } else {
        (void)advance(call, RPC_UPLOAD_DECIDED, RPC_UPLOAD_DRAINING);
        rpc__stream_recall(call, &error);
    }
}
