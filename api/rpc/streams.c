// SPDX-License-Identifier: Apache-2.0
// The live streams of a server, for what no call can do for itself: asking all to end when the
// server stops, recalling those that are too old or no longer allowed, and ending those whose
// client neither reads nor goes away. The core's own deadline timer may be off (core.c), so a
// stream past its deadline is ended here too, a second late.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

static const uint64_t RPC_WRITE_STALL_NS = UINT64_C(30000000000);
static const uint64_t RPC_SLOWEST_BYTE_NS = 125000;  // 64 kbit/s
static const uint64_t RPC_DEADLINE_GRACE_NS = UINT64_C(1000000000);
static const uint64_t RPC_RECALL_PAUSE_NS = UINT64_C(250000000);
enum { RPC_RENEWALS_MAX = 8 };  // in one pass, because each verifies a certificate

void rpc__stream_add(struct rpc_call *call) {
    struct rpc_server *server = call->server;
    (void)pthread_mutex_lock(&server->mu);
    call->listed = true;
    call->renewed_ns = call->accepted_ns;
    DL_PREPEND2(server->streams, call, previous, next);
    (void)pthread_mutex_unlock(&server->mu);
}

void rpc__stream_remove(struct rpc_call *call) {
    struct rpc_server *server = call->server;
    (void)pthread_mutex_lock(&server->mu);
    if (!call->listed) {
        (void)pthread_mutex_unlock(&server->mu);
        return;
    }
    call->listed = false;
    DL_DELETE2(server->streams, call, previous, next);
    call->previous = NULL;
    call->next = NULL;
    (void)pthread_mutex_unlock(&server->mu);
}

// A reference unless the last one is already gone.
static bool rpc_try_ref(struct rpc_call *call) {
    uint_fast64_t refs = atomic_load_explicit(&call->refs, memory_order_relaxed);
    while (refs > 0) {
        if (atomic_compare_exchange_weak_explicit(&call->refs, &refs, refs + 1,
                                                  memory_order_relaxed, memory_order_relaxed)) {
            return true;
        }
    }
    return false;
}

// reason is NULL when the server stops.
void rpc__stream_recall(struct rpc_call *call, const struct rpc_error *reason) {
    const struct rpc_method *method = &call->slot->method;
    if (method->handler->drain == NULL ||
        atomic_load_explicit(&call->finishing, memory_order_relaxed) ||
        atomic_exchange_explicit(&call->drained, true, memory_order_relaxed)) {
        return;
    }
    if (reason != NULL) {
        call->recall_error = *reason;
        atomic_store(&call->recall_status, reason->status);
    }
    method->handler->drain(method->ctx, call);
}

void rpc__stream_drain(struct rpc_call *call) {
    rpc__stream_recall(call, NULL);
}

struct rpc_error rpc_call_drain_error(const struct rpc_call *call) {
    if (atomic_load(&call->recall_status) != STATUS_OK) { return call->recall_error; }
    return (struct rpc_error){STATUS_UNAVAILABLE, .message = SLICE_LITERAL("the node is stopping")};
}

// Handlers may finish their calls at once, which takes the list's mutex: so they are told from a
// copy of the list.
static void rpc_visit_streams(struct rpc_server *server, void (*visit)(struct rpc_call *call)) {
    size_t count = 0;
    (void)pthread_mutex_lock(&server->mu);
    for (struct rpc_call *call = server->streams; call != NULL; call = call->next) {
        count++;
    }
    struct rpc_call **calls = mem_alloc_array(count + 1, sizeof(struct rpc_call *));
    size_t held = 0;
    for (struct rpc_call *call = server->streams; call != NULL; call = call->next) {
        if (rpc_try_ref(call)) { calls[held++] = call; }
    }
    (void)pthread_mutex_unlock(&server->mu);
    for (size_t i = 0; i < held; i++) {
        visit(calls[i]);
        rpc_call_unref(calls[i]);
    }
    mem_free(calls);
}

void rpc__streams_drain(struct rpc_server *server) {
    rpc_visit_streams(server, rpc__stream_drain);
}

// Returns false if the stream is too old, and cannot be renewed.
static bool rpc_check_age(struct rpc_call *call) {
    struct rpc_server *server = call->server;
    const struct rpc_method *method = &call->slot->method;
    const uint64_t age_ns = server->config.stream_age_ms * UINT64_C(1000000);
    if (age_ns == 0 || method->ignores_age || server->recalled_ns <= call->renewed_ns + age_ns) {
        return true;
    }
    if (!method->listener->config.has_lasting_streams) { return false; }
    if (++server->renewal_count > RPC_RENEWALS_MAX) { return true; }
    call->renewed_ns = server->recalled_ns;
    return rpc__peer_is_valid(call);
}

static void rpc_recall_if_due(struct rpc_call *call) {
    const struct rpc_gate *gate = call->slot->gate;
    struct rpc_error reason = {
        STATUS_UNAVAILABLE,
        .message = SLICE_LITERAL("the stream has reached its maximum age; open a new one")};
    if (!call->slot->method.may_be_recalled ||
        atomic_load_explicit(&call->finishing, memory_order_relaxed)) {
        return;
    }
    if (rpc_call_is_nested(call) && rpc_call_deadline_ns(call) < call->server->recalled_ns) {
        rpc__stream_recall(call, &(struct rpc_error){.status = STATUS_DEADLINE_EXCEEDED});
    } else if ((gate != NULL && !gate->keeps(gate->ctx, call, &reason)) || !rpc_check_age(call)) {
        rpc__stream_recall(call, &reason);
    }
}

// gRPC reports only whole messages, so a slow link looks like a client that does not read. A write
// therefore gets `byte_ns` for each byte, including the previous message, which may be in transit.
static bool rpc_is_stalled(struct rpc_call *call, uint64_t now_ns, uint64_t byte_ns) {
    (void)pthread_mutex_lock(&call->mu);
    const uint64_t transfer_ns = (call->write_sizes[0] + call->write_sizes[1]) * byte_ns;
    const bool stalled =
        call->writing && now_ns > call->writing_since_ns + max_u64(RPC_WRITE_STALL_NS, transfer_ns);
    (void)pthread_mutex_unlock(&call->mu);
    return stalled;
}

// Returns why the stream must be canceled, or NULL. A cancellation cannot carry an ErrorDetail, and
// trailers would wait behind the blocked write, so the reason starts the message.
static const char *rpc_overdue_text(struct rpc_call *call, uint64_t now_ns, uint64_t byte_ns) {
    if (rpc_call_is_nested(call)) { return NULL; }  // canceling it would end its parent
    uint64_t deadline_ns = rpc_call_deadline_ns(call);
    if (deadline_ns < now_ns && now_ns - deadline_ns > RPC_DEADLINE_GRACE_NS) {
        return "the stream has outlived the deadline that its client set";
    }
    if (!rpc_is_stalled(call, now_ns, byte_ns)) { return NULL; }
    return PROTO_REASON_STREAM_STALLED
        ": the client has not read a response for 30 s or more; read faster, or resume the stream";
}

// Cancelling only queues completions, so it may be done with the list's mutex held; a call in the
// list still has its grpc_call.
void rpc__streams_sweep(struct rpc_server *server, uint64_t now_ns) {
    // Slow links get extra time only while nobody else needs the memory.
    const struct rpc_pool_stats replies = rpc_pool_stats(server, RPC_POOL_REPLIES);
    const uint64_t byte_ns = replies.used < replies.capacity / 2 ? RPC_SLOWEST_BYTE_NS : 0;
    (void)pthread_mutex_lock(&server->mu);
    for (struct rpc_call *call = server->streams; call != NULL; call = call->next) {
        const char *text = rpc_overdue_text(call, now_ns, byte_ns);
        if (text != NULL) {
            MARK("rpc.stream.overdue");
            const bool may_resume = call->slot->method.listener->config.has_lasting_streams &&
                                    now_ns <= rpc_call_deadline_ns(call);
            const grpc_status_code code =
                may_resume ? GRPC_STATUS_UNAVAILABLE : GRPC_STATUS_DEADLINE_EXCEEDED;
            (void)grpc_call_cancel_with_status(call->call, code, text, NULL);
        }
    }
    (void)pthread_mutex_unlock(&server->mu);
    if (now_ns < server->recalled_ns + RPC_RECALL_PAUSE_NS) { return; }
    server->recalled_ns = now_ns;
    server->renewal_count = 0;
    rpc_visit_streams(server, rpc_recall_if_due);
}
