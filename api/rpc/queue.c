// SPDX-License-Identifier: Apache-2.0
// Messages of a stream that must not be merged. The poller sends one after another, without a round
// trip to the handler's thread.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"

struct rpc_queued {
    struct rpc_queued *prev, *next;
    struct buf message;
};

static size_t size_of(const struct rpc_queued *item) {
    return sizeof(*item) + item->message.size;
}

void rpc__enqueue(struct rpc_call *call, struct buf *message) {
    struct rpc_queued *item = mem_alloc(sizeof(*item));
    item->message = *message;
    buf_init(message, message->size_max);
    (void)pthread_mutex_lock(&call->mu);
    ASSERT(!call->finish_wanted);
    ASSERT(call->gathered.size == 0);
    DL_APPEND(call->queue, item);
    call->queued_size += size_of(item);
    rpc_pool_resize(call, RPC_POOL_REPLIES, &call->unsent_size, call->unsent_size + size_of(item));
    (void)pthread_mutex_unlock(&call->mu);
}

bool rpc__dequeue(struct rpc_call *call, struct buf *out_message) {
    struct rpc_queued *item = call->queue;
    if (item == NULL) { return false; }
    DL_DELETE(call->queue, item);
    call->queued_size -= size_of(item);
    *out_message = item->message;
    mem_free(item);
    return true;
}

void rpc__drop_queue(struct rpc_call *call) {
    for (struct buf message; rpc__dequeue(call, &message);) {
        buf_deinit(&message);
    }
}

void rpc_send_take(struct rpc_call *call, struct buf *message) {
    ASSERT(call->slot->method.kind != RPC_UNARY);
    rpc__enqueue(call, message);
    if (call->bridge != NULL) {
        rpc_flush(call);
    } else {
        rpc_flush_later(call);
    }
}

size_t rpc_unsent(struct rpc_call *call) {
    (void)pthread_mutex_lock(&call->mu);
    const size_t size = call->unsent_size;
    (void)pthread_mutex_unlock(&call->mu);
    return size;
}
