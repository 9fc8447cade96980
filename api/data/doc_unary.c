// SPDX-License-Identifier: Apache-2.0
// The collection calls as gRPC calls of their own. They flow like those of unary.c.
#include "api/data/doc.h"
#include "dataplane/loop/clock.h"

#include <stdio.h>

struct doc_unary {
    struct loop_task task;  // first, for the cast in run
    struct data_timer timer;
    struct data_doc *doc;
};

// --- On the loop

static void on_done(void *ctx, const struct data_doc_reply *reply) {
    struct doc_unary *state = ctx;
    struct rpc_call *call = rpc_call_of(state);
    struct buf *out = &state->doc->data->out;
    data__doc_log_slow(reply, &state->timer, NULL, call);
    if (reply->error != NULL) {
        rpc_fail(call, reply->error);
        return;
    }
    uint64_t charged = 0;  // only to ask: the server charges what it is given to send
    if (reply->read_size > RPC_SMALL_SIZE &&
        !rpc_pool_try_resize(call, RPC_POOL_REPLIES, &charged, reply->read_size)) {
        struct rpc_error error = rpc_pool_error(call, RPC_POOL_REPLIES);
        data__doc_amend_overload(state->doc, &error);
        rpc_fail(call, &error);
        return;
    }
    if (charged > 0) { rpc_pool_release(call, RPC_POOL_REPLIES, charged); }
    struct proto_writer w;
    buf_reset(out);
    proto_writer_init(&w, out);
    if (data__doc_encode(&w, reply) == STATUS_OK) {
        rpc_reply_later(call, buf_slice(out));
    } else {
        const struct rpc_error error = data__doc_encode_error(state->doc);
        rpc_fail(call, &error);
    }
}

static void run(struct loop_task *task) {
    data__doc_start(((struct doc_unary *)(void *)task)->doc);
}

// --- On a poller

static void start(void *ctx, struct rpc_call *call, struct slice request) {
    const struct data_doc_method *method = ctx;
    struct data *data = method->data;
    struct doc_unary *state = rpc_call_state(call);
    const struct data_doc_origin origin = {.kind =
                                               (enum collection_kind)(method - data->doc_methods)};
    struct data_refusal refusal;
    data__refusal_init(&refusal);
    data__timer_begin(&state->timer, loop_monotonic_ns());
    struct data_scratch *scratch = data__scratch_take_for(data, call);
    const enum status st = data__doc_decode(scratch, origin, request, &state->doc, &refusal);
    data__scratch_give(data, scratch);
    rpc_drop_message(call);
    if (st != STATUS_OK) {
        const struct rpc_error error = data__refusal_error(&refusal);
        atomic_fetch_add_explicit(&data->refused, 1, memory_order_relaxed);
        rpc_fail(call, &error);
        return;
    }
    struct data_doc *doc = state->doc;
    doc->data = data;
    doc->done = on_done;
    doc->ctx = state;
    doc->call.deadline_ns =
        data__answer_deadline(state->timer.began_ns, rpc_call_deadline_ns(call));
    doc->call.story = &state->timer.story;
    doc->call.privileged = rpc_call_is_privileged(call);
    doc->call.is_background = rpc_call_is_background(call);
    state->task.run = run;
    if (loop_post_quietly(data->config.loop, &state->task) != STATUS_OK) {
        rpc_fail(call,
                 &(struct rpc_error){STATUS_OVERLOADED, .retry_after_ms = DATA_RETRY_AFTER_MS});
    }
}

static void released(void *ctx, struct rpc_call *call) {
    const struct doc_unary *state = rpc_call_state(call);
    (void)ctx;
    data__doc_destroy(state->doc);
}

void data__doc_register(struct data *self) {
    static const struct rpc_handler handler = {.start = start, .released = released};
    for (enum collection_kind kind = 0; (int)kind < DATA_DOC_KIND_COUNT; kind++) {
        struct data_doc_method *method = &self->doc_methods[kind];
        method->data = self;
        (void)snprintf(method->path, sizeof(method->path), "/" RPC_DATA_SERVICE "/%s",
                       data__doc_method(kind));
        rpc_meter_init(&method->meter, method->path);
        rpc_register(self->config.server,
                     &(struct rpc_method){method->path, RPC_UNARY,
                                          .state_size = sizeof(struct doc_unary),
                                          .handler = &handler, .ctx = method});
    }
}
