// SPDX-License-Identifier: Apache-2.0
// The requests of DATA_METHODS as calls of their own: decode on the poller, one task to the loop,
// the gateway, one reply, sent by the poller when the turn has ended. The
// encoded command stays in the call until it is released. A client that goes away is not noticed
// before the reply (that would cost each call a second trip through the core); its deadline bounds
// what it leaves behind.
#include "api/data/answers.h"
#include "api/data/data_internal.h"
#include "dataplane/base/mark.h"

#include <protobuf-c/protobuf-c.h>

#include <stddef.h>
#include <string.h>

// State of a call.
struct data_unary {
    struct loop_task task;
    struct router_call call;
    struct data_timer timer;
    struct data *data;
    struct txn_id txn;
    struct hlc_ts hlc;
    struct slice positions;  // see data_prepared
    struct data_asker asker;
    bool skips_default_ttl;
    bool is_raw;
    struct data_settle settle;
};

static void data_unary_refuse(struct data *data, struct rpc_call *call,
                              const struct data_refusal *refusal) {
    atomic_fetch_add_explicit(&data->refused, 1, memory_order_relaxed);
    struct rpc_error error = data__refusal_error(refusal);
    rpc_fail(call, &error);
}

// --- On the loop ---

static void data_unary_answer(struct data_unary *state, enum command_kind kind,
                              const struct router_result *result) {
    struct data *data = state->data;
    struct rpc_call *call = rpc_call_of(state);
    struct data_answer answer = {kind,
                                 state->txn,
                                 result,
                                 state->call.payload,
                                 state->positions,
                                 .key = state->call.key,
                                 .skips_default_ttl = state->skips_default_ttl,
                                 .is_raw = state->is_raw,
                                 .call = call};
    struct rpc_error error;
    if (data__is_slow(data, &state->timer)) {
        struct data_slow slow = data__slow_of(&state->call, result->status);
        slow.txn = state->txn;
        slow.trace = data__trace(call);
        data__tell_slow(data, &state->timer, &slow);
    }
    if (data__is_success(&answer)) {
        if (kind == COMMAND_READ && rpc_refuse_reply(call, result->payload.size)) { return; }
        struct proto_writer w;
        buf_reset(&data->out);
        proto_writer_init(&w, &data->out);
        enum status st = data__encode(data, &w, &answer);
        if (st == STATUS_OK) {
            rpc_reply_later(call, buf_slice(&data->out));
            return;
        }
        error = data__encode_error(&answer, st);
    } else {
        error = data__result_error(&answer);
    }
    rpc_fail(call, &error);
}

static void data_unary_done(struct router_call *router_call, const struct router_result *result) {
    struct data_unary *state =
        (struct data_unary *)(void *)((uint8_t *)router_call - offsetof(struct data_unary, call));
    if (state->settle.is_active) {
        data__settle_step(&state->settle, state->data, router_call, result);
    } else {
        data_unary_answer(state, router_call->kind, result);
    }
}

static void data_unary_run(struct loop_task *task) {
    struct data_unary *state =
        (struct data_unary *)(void *)((uint8_t *)task - offsetof(struct data_unary, task));
    enum status st = data__observe(state->data, state->hlc);
    if (st != STATUS_OK) {
        MARK("data.request.clock_ahead");
        struct rpc_error error = {.status = st, .field = "hlc"};
        rpc_fail(rpc_call_of(state), &error);
        return;
    }
    data__count(state->data, state->asker.settles ? COMMAND_TXN_STATUS : state->call.kind);
    data__settle_begin(&state->settle, state->data, &state->call, state->txn, state->asker);
    data__admit(state->data, &state->call, &state->asker);
}

// --- On a poller ---

static bool data_unary_place(struct data_unary *state, const struct data_prepared *prepared,
                             const struct buf *encoded) {
    ProtobufCAllocator *allocator = rpc_call_allocator(rpc_call_of(state));
    uint8_t *base = allocator->alloc(allocator->allocator_data, encoded->size);
    if (base == NULL) { return false; }
    memcpy(base, encoded->data, encoded->size);
    uint64_t wish_ns = rpc_call_deadline_ns(rpc_call_of(state));
    data__timer_begin(&state->timer, loop_monotonic_ns());
    state->txn = prepared->txn;
    state->hlc = prepared->hlc;
    state->asker = prepared->asker;
    state->skips_default_ttl = prepared->skips_default_ttl;
    state->is_raw = prepared->is_raw;
    state->positions = slice_make(base + prepared->positions.at, prepared->positions.size);
    state->call = (struct router_call){
        .kind = prepared->kind,
        .key = slice_make(base + prepared->key.at, prepared->key.size),
        .key_high = slice_make(base + prepared->key_high.at, prepared->key_high.size),
        .payload = slice_make(base + prepared->payload.at, prepared->payload.size),
        .deadline_ns = data__answer_deadline(state->timer.began_ns, wish_ns),
        .story = &state->timer.story,
        .done = data_unary_done,
        .partial_ms = prepared->partial_ms,
        .privileged = rpc_call_is_privileged(rpc_call_of(state)),
        .is_background = rpc_call_is_background(rpc_call_of(state)),
    };
    return true;
}

enum status data__decode_unary_commit(struct data_scratch *scratch, struct slice request,
                                      struct data_prepared *out, struct data_refusal *refusal) {
    return data__decode_commit(scratch, request, false, out, refusal);
}

static void data_unary_start(struct data *data, struct rpc_call *call, struct slice request,
                             data_decode_fn decode) {
    struct data_unary *state = rpc_call_state(call);
    struct data_refusal refusal;
    struct data_prepared prepared;
    data__refusal_init(&refusal);
    state->data = data;
    state->task.run = data_unary_run;
    struct data_scratch *scratch = data__scratch_take_for(data, call);
    scratch->trace = data__trace(call);
    enum status st = data__room_for_keys(scratch, request.size);
    st = st == STATUS_OK
             ? decode(scratch, request, &prepared, &refusal)
             : data__refuse(&refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    if (st == STATUS_OK && !data_unary_place(state, &prepared, &scratch->encoded)) {
        st = data__refuse(&refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    }
    data__scratch_give(data, scratch);
    rpc_drop_message(call);
    if (st != STATUS_OK) {
        data_unary_refuse(data, call, &refusal);
        return;
    }
    if (loop_post_quietly(data->config.loop, &state->task) != STATUS_OK) {
        struct rpc_error error = {.status = STATUS_OVERLOADED,
                                  .retry_after_ms = DATA_RETRY_AFTER_MS};
        rpc_fail(call, &error);
    }
}

#define DATA_HANDLER(name, kind, decode, encode)                                         \
    static void decode##_start(void *ctx, struct rpc_call *call, struct slice request) { \
        data_unary_start(ctx, call, request, decode);                                    \
    }                                                                                    \
    static const struct rpc_handler decode##_handler = {.start = decode##_start};
DATA_METHODS(DATA_HANDLER)

#define DATA_METHOD(name, kind, decode, encode) \
    {.path = "/lightcone.v1.Data/" #name, .handler = &decode##_handler},

void data__unary_register(struct data *self) {
    struct rpc_method methods[] = {DATA_METHODS(DATA_METHOD)};
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        methods[i].kind = RPC_UNARY;
        methods[i].state_size = sizeof(struct data_unary);
        methods[i].ctx = self;
        rpc_register(self->config.server, &methods[i]);
    }
}
