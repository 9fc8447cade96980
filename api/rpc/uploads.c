// SPDX-License-Identifier: Apache-2.0
// Bounds the memory of requests that have not fully arrived.
//
// gRPC buffers a message until it is complete, and reveals neither its size nor its progress. Not
// reading does not help, because each stream has a window of several MiB. Its resource quota resets
// streams at random, including those of root and of health checks.
//
// So the server counts the bytes that gRPC reads from its sockets and the bytes that it delivers.
// If the difference grows by half of the request pool while calls are waiting for their requests,
// the oldest calls continue and the rest are refused. The estimate errs upward, since it includes
// headers and discarded data. That is safe: a call that is refused here has not started.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <dlfcn.h>
#include <sys/socket.h>

// Totals of the process. Relaxed: they only feed an estimate.
static _Atomic uint64_t received_size;
static _Atomic uint64_t delivered_size;

static ssize_t (*libc_recvmsg)(int fd, struct msghdr *message, int flags);

static void find_recvmsg(void) {
    *(void **)&libc_recvmsg = dlsym(RTLD_NEXT, "recvmsg");
    ASSERT(libc_recvmsg != NULL);
}

// Replaces the C library's function, as in accept.c. Peer connections use read(2) instead.
ssize_t rpc__recvmsg(int fd, struct msghdr *message, int flags) __asm__("recvmsg")
    __attribute__((used, visibility("default")));
ssize_t rpc__recvmsg(int fd, struct msghdr *message, int flags) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, find_recvmsg);
    const ssize_t size = libc_recvmsg(fd, message, flags);
    if (size > 0) {
        atomic_fetch_add_explicit(&received_size, (uint64_t)size, memory_order_relaxed);
    }
    return size;
}

void rpc__uploads_note_delivery(size_t size) {
    atomic_fetch_add_explicit(&delivered_size, size, memory_order_relaxed);
}

static uint64_t received(void) {
    return atomic_load_explicit(&received_size, memory_order_relaxed);
}

static int64_t backlog(void) {
    return (int64_t)(received() - atomic_load_explicit(&delivered_size, memory_order_relaxed));
}

void rpc__upload_add(struct rpc_call *call) {
    struct rpc_poller *poller = call->poller;
    if (poller->uploads == NULL) { poller->backlog_min = backlog(); }
    call->uploading = true;
    call->received_before = received();
    DL_APPEND2(poller->uploads, call, previous, next);
}

void rpc__upload_remove(struct rpc_call *call) {
    ASSERT(call->uploading);
    call->uploading = false;
    DL_DELETE2(call->poller->uploads, call, previous, next);
}

// A call holds at most what has arrived since it began.
static void shed(struct rpc_poller *self) {
    const struct rpc_config *config = &self->server->config;
    struct fair_pool kept = {.capacity = config->bytes_max / config->poller_count};
    for (struct rpc_call *next, *call = self->uploads; call != NULL; call = next) {
        next = call->next;
        const uint64_t size = min_u64(received() - call->received_before, RPC_MESSAGE_SIZE_MAX);
        if (call->slot->pool != RPC_POOL_CALLS || fair_pool_take(&kept, call->owner, size)) {
            continue;
        }
        MARK("rpc.upload.shed");
        rpc__upload_remove(call);
        rpc__count_refusal(call, RPC_POOL_REQUESTS);
        rpc__refuse_overload(call, RPC_POOL_REQUESTS);
    }
    fair_pool_deinit(&kept);
}

void rpc__uploads_check(struct rpc_poller *self) {
    if (self->uploads == NULL) { return; }
    const int64_t growth = backlog() - self->backlog_min;
    const bool is_over = growth > (int64_t)(self->server->config.bytes_max / 2);
    if (is_over) { shed(self); }
    if (is_over || growth < 0) { self->backlog_min += growth; }
}
