// SPDX-License-Identifier: Apache-2.0
// Data.Transact: one interactive transaction a stream.
//
//   poller                                  loop
//   message: decode; writes go into  --task-->  reads: gateway, buffer laid over the rows
//   the buffer                                  commit: one commit of everything, gateway
//   rpc_read <---- writable ---------------  answer: gathered and flushed
//
// The next message is read when the transport has taken the last answer: one request is in flight,
// and a client that does not read is not read from. Whoever has the request at hand has the buffer
// and the scratch memory, first the poller, then the loop; the ends of the stream (half-close,
// cancellation, drain) touch neither.
//
// The first read chooses the snapshot (transact_snapshot.c). An error is the last answer: the
// transaction is over, and as nothing was locked but by hints that run out, nothing has to be
// undone.
#include "api/data/transact_internal.h"
#include "api/rpc/nested.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/gateway/gateway_rate.h"

#include <stddef.h>

// --- Answers, on the loop ---

static void data_transact_tell_slow(struct data_transact *state) {
    static const char *const methods[DATA_TRANSACT_KIND_COUNT] = {
        "Unknown", "Begin",    "Get",    "Scan",     "Write",
        "Commit",  "Rollback", "DocGet", "DocWrite", "DocFind"};
    const struct data_slow slow = {
        .stream = "Transact",
        .method = methods[state->request.kind],
        .keyspace = state->keyspace,
        .status = state->ended[DATA_TRANSACT_CANCELLED] ? STATUS_CANCELLED : state->failure,
        .txn = state->txn,
        .trace = state->trace};
    data__tell_slow(state->data, &state->timer, &slow);
}

static void data_transact_done_with_request(struct data_transact *state) {
    if (state->scratch != NULL && data__is_slow(state->data, &state->timer)) {
        data_transact_tell_slow(state);
    }
    if (state->scratch != NULL) { data__scratch_give(state->data, state->scratch); }
    state->scratch = NULL;
    data__doc_destroy(state->request.doc);
    state->request.doc = NULL;
    buf_deinit(&state->fold);
    rpc_drop_message(rpc_call_of(state));
    rpc_pool_resize(rpc_call_of(state), RPC_POOL_REQUESTS, &state->request_size, 0);
    rpc_pool_resize(rpc_call_of(state), RPC_POOL_REPLIES, &state->reply_size, 0);
}

// Ends the stream; the handler's reference goes.
static void data_transact_finish(struct data_transact *state) {
    struct rpc_call *call = rpc_call_of(state);
    struct rpc_error error = {.status = STATUS_OK};
    ASSERT(!state->finished && !state->running && !state->holding);
    state->finished = true;
    atomic_store(&state->stopped, true);
    gateway_claim_end(&state->hold);
    if (state->overflow) {
        // With a home it was the answer to the commit.
        error.status = state->home.size > 0 ? STATUS_UNKNOWN_OUTCOME : STATUS_RESOURCE_EXHAUSTED;
        error.message = SLICE_LITERAL("the response exceeds the stream's size limit");
    } else if (state->ended[DATA_TRANSACT_CANCELLED]) {
        error.status = STATUS_CANCELLED;
    } else if (state->ended[DATA_TRANSACT_DRAIN]) {
        error = rpc_call_drain_error(call);
    }
    if (error.status == STATUS_OK) {
        rpc_finish(call);
    } else {
        rpc_fail(call, &error);
    }
}

void data__transact_writer(struct data_transact *state) {
    buf_reset(&state->out);
    proto_writer_init(&state->reply, &state->out);
}

// Sends what was written; the last answer ends the stream.
void data__transact_send(struct data_transact *state, bool last) {
    struct rpc_call *call = rpc_call_of(state);
    ASSERT(state->reply.status == STATUS_OK);
    // One answer is at most DATA_RESPONSE_SIZE_MAX, and the one before has gone.
    const enum status st = rpc_gather(call, buf_slice(&state->out));
    buf_reset(&state->out);
    if (state->out.capacity > DATA_TRANSACT_KEPT_MAX) {
        buf_deinit(&state->out);
        buf_init(&state->out, DATA_RESPONSE_SIZE_MAX);
    }
    data_transact_done_with_request(state);
    state->overflow = st != STATUS_OK;
    bool over = last || state->overflow;
    for (uint32_t i = 0; i < DATA_TRANSACT_END_COUNT; i++) {
        over = over || state->ended[i];
    }
    if (over && last) {
        // What was decided is told, also by a node that stops.
        state->ended[DATA_TRANSACT_DRAIN] = false;
    }
    if (over) {
        data_transact_finish(state);
    } else {
        rpc_flush(call);
    }
}

// Returns a view of state->fold; empty without memory.
static struct slice data_transact_token(struct data_transact *state) {
    struct codec_writer w = codec_rewrite(&state->fold);
    interactive_retry_encode(&w, &state->retry);
    return w.status == STATUS_OK ? buf_slice(&state->fold) : SLICE_EMPTY;
}

void data__transact_fail(struct data_transact *state, const struct rpc_error *error) {
    struct rpc_error with_token = *error;
    if (error->status == STATUS_ABORTED_RETRY && state->keyspace != 0) {
        const struct interactive_conflict conflict = {state->keyspace, error->key,
                                                      state->elapsed_ns, state->recency.has_failed};
        interactive_retry_note(&state->retry, &state->buffer, &conflict);
        with_token.retry = data_transact_token(state);
    }
    state->failure = error->status;
    data__transact_writer(state);
    size_t mark = proto_open(&state->reply, DATA_TRANSACT_ERROR, DATA_TRANSACT_HINT);
    rpc_error_encode(&state->reply, &with_token);
    proto_close(&state->reply, mark);
    rpc_count_as(rpc_call_of(state), error->status);
    data__transact_send(state, true);
}

void data__transact_fail_status(struct data_transact *state, enum status st, const char *text) {
    const struct rpc_error error = {.status = st, .message = slice_from_string(text)};
    data__transact_fail(state, &error);
}

void data__transact_refuse(struct data_transact *state) {
    struct rpc_error error = data__refusal_error(&state->refusal);
    if (error.status == STATUS_OVERLOADED) { error.retry_after_ms = DATA_RETRY_AFTER_MS; }
    atomic_fetch_add_explicit(&state->data->refused, 1, memory_order_relaxed);
    data__transact_fail(state, &error);
}

void data__transact_refused(struct data_refusal *out, enum status st, const char *field,
                            const struct interactive_refusal *why) {
    (void)data__refuse(out, st, field, why->limit, "%s", why->err.message);
}

// --- Sessions ---

uint64_t data__transact_deadline(const struct data_transact *state) {
    return data__answer_deadline(data__now(state->data), state->deadline_ns);
}

// Only a transaction's first call can be refused.
enum gateway_rate_mode data__transact_rate_mode(const struct data_transact *state, bool commits) {
    if (state->is_catching_up) { return GATEWAY_RATE_FREE; }
    if (state->first_read_ns == 0) { return GATEWAY_RATE_NEW; }
    return commits || gateway_claim_holds_keys(&state->hold) ? GATEWAY_RATE_URGENT
                                                             : GATEWAY_RATE_ONGOING;
}

void data__transact_start(struct data_transact *state, enum command_kind kind, struct slice key,
                          struct slice key_high) {
    state->call.kind = kind;
    state->call.key = key;
    state->call.key_high = key_high;
    state->call.payload = buf_slice(&state->scratch->encoded);
    state->call.begin = state->begin;
    state->call.holds_claims = gateway_claim_holds_keys(&state->hold);
    state->call.deadline_ns = data__transact_deadline(state);
    if (state->is_catching_up) {
        const uint64_t patience_ns = (uint64_t)GATEWAY_CLAIM_LEASE_MS * 1000000;
        state->call.deadline_ns =
            min_u64(state->call.deadline_ns, data__now(state->data) + patience_ns);
    }
    state->running = true;
    data__count(state->data, kind);
    const struct data_asker asker = {
        .user = data__user(state->scratch, state->txn),
        .is_staging = kind == COMMAND_COMMIT &&
                      directory_is_staging(state->scratch->directory, state->keyspace),
        .rate_mode = data__transact_rate_mode(state, kind == COMMAND_COMMIT)};
    data__settle_begin(&state->settle, state->data, &state->call, state->txn, asker);
    data__admit(state->data, &state->call, &asker);
}

static bool data_transact_resize(struct data_transact *state, enum rpc_pool pool, uint64_t *charged,
                                 uint64_t size) {
    if (rpc_pool_try_resize(rpc_call_of(state), pool, charged, size)) { return true; }
    MARK("data.transact.overloaded");
    data__refuse_overload(&state->refusal, rpc_call_of(state), pool);
    return false;
}

bool data__transact_charge(struct data_transact *state) {
    return data_transact_resize(state, RPC_POOL_TRANSACTIONS, &state->charged,
                                interactive_memory_size(&state->buffer) + state->retry.keys_size) &&
           data_transact_resize(state, RPC_POOL_REPLIES, &state->reply_size, state->out.size);
}

// --- Begin ---

static void data_transact_begin(struct data_transact *state) {
    struct data *data = state->data;
    const struct data_transact_request *request = &state->request;
    const struct hlc_ts given[] = {request->hlc, request->begin, request->snapshot};
    static const char *const names[] = {"begin.hlc", "begin.begin", "begin.snapshot"};
    for (size_t i = 0; i < sizeof(given) / sizeof(given[0]); i++) {
        const enum status st = data__observe(data, given[i]);
        if (st == STATUS_OK) { continue; }
        const struct rpc_error error = {.status = st, .field = names[i]};
        data__transact_fail(state, &error);
        return;
    }
    state->keyspace = request->keyspace;
    state->txn = request->txn;
    state->snapshot = request->snapshot;
    // A client that chooses the snapshot can replay the commit of an earlier stream.
    state->call.is_only_copy = request->snapshot.v == 0;
    state->call.publishes = request->snapshot.v == 0;
    state->recency.is_certain = request->snapshot.v != 0 || shard_is_strict(request->keyspace);
    state->begin = request->begin;
    if (state->begin.v == 0) {
        state->begin = hlc_now(data->config.hlc, env_wall_us(data->config.env));
    }
    state->retry.begin = state->begin;
    state->buffer.now = hlc_larger(state->begin, state->snapshot);
    gateway_claim_init(&state->hold, data->config.gateway);
    state->hold.txn = state->txn;
    state->hold.begin = state->begin;
    state->hold.privileged = state->call.privileged;
    state->hold.done = data__transact_held;
    state->hold.story = &state->timer.story;
    data__transact_writer(state);
    size_t mark = proto_open(&state->reply, DATA_TRANSACT_BEGUN, DATA_TRANSACT_HINT);
    proto_put_bytes(&state->reply, 1, slice_make(state->txn.v, sizeof(state->txn.v)));
    proto_put_fixed64(&state->reply, 2, state->begin.v);
    proto_put_bytes(&state->reply, 3, data_transact_token(state));
    proto_close(&state->reply, mark);
    data__transact_send(state, false);
}

// --- Commit ---

// An unknown outcome names the key whose shard keeps it.
static void data_transact_fail_commit(struct data_transact *state, struct rpc_error error) {
    if (error.status == STATUS_UNKNOWN_OUTCOME && state->home.size > 0) {
        error.key = shard_user_key(state->home);
    }
    data__transact_fail(state, &error);
}

static void data_transact_put_committed(struct data_transact *state,
                                        const struct router_result *result) {
    const struct data_answer answer = {COMMAND_COMMIT, state->txn, result,
                                       .commit = state->call.payload,
                                       .skips_default_ttl = state->skips_default_ttl};
    data__transact_writer(state);
    size_t mark = proto_open(&state->reply, DATA_TRANSACT_COMMITTED, DATA_TRANSACT_HINT);
    const enum status st = data__encode(state->data, &state->reply, &answer);
    proto_close(&state->reply, mark);
    if (st != STATUS_OK) {
        data_transact_fail_commit(state, data__encode_error(&answer, st));
    } else {
        data__transact_send(state, true);
    }
}

// Nothing was written and nothing is tested: what was read is one snapshot, which is its order.
static void data_transact_commit_reads(struct data_transact *state) {
    const struct command_outcome outcome = {.status = STATUS_OK, .timestamp = state->snapshot};
    MARK("data.transact.read_only");
    struct codec_writer w = codec_rewrite(&state->scratch->encoded);
    command_outcome_encode(&w, &outcome);
    if (w.status != STATUS_OK) {
        data__transact_fail_status(state, w.status, "out of memory");
        return;
    }
    const struct router_result result = {.status = STATUS_OK,
                                         .payload = buf_slice(&state->scratch->encoded)};
    data_transact_put_committed(state, &result);
}

static enum status data_transact_encode_commit(struct data_transact *state) {
    struct data_scratch *scratch = state->scratch;
    struct data_refusal *refusal = &state->refusal;
    struct command_commit commit;
    struct interactive_refusal why = {0};
    enum status st = interactive_may_write(&state->buffer, &why);
    if (st != STATUS_OK) {
        data__transact_refused(refusal, st, "commit.conditions", &why);
        return st;
    }
    st = interactive_commit(&state->buffer, &commit);
    if (st != STATUS_OK) {
        return data__refuse(refusal, st, NULL, 0, "out of memory for the commit");
    }
    commit.txn = state->txn;
    commit.snapshot = commit.read_count > 0 ? state->snapshot : HLC_ZERO;
    commit.condition_count = scratch->operation_count;
    commit.conditions = scratch->conditions;
    st = command_commit_check(&commit, &refusal->err);
    if (st != STATUS_OK) {
        refusal->status = st;
        refusal->limit = COMMAND_OPS_MAX;
        return st;
    }
    if (directory_is_staging(scratch->directory, state->keyspace)) {
        st = data__permit_staging(scratch, &commit, refusal);
        if (st != STATUS_OK) { return st; }
    }
    state->home = commit.mutation_count > 0 ? commit.mutations[0].key : commit.conditions[0].key;
    struct codec_writer w = codec_rewrite(&scratch->encoded);
    command_trace_encode(&w, &state->trace, &commit);
    command_stamp_encode(&w, &scratch->stamp);
    data__register_id(&w, scratch, &commit);
    const size_t at = scratch->encoded.size;
    command_commit_encode(&w, &commit);
    if (w.status != STATUS_OK) {
        return data__refuse(refusal, w.status, NULL, 0, "out of memory for the commit");
    }
    if (scratch->encoded.size - at <= scratch->commit_size_max) { return STATUS_OK; }
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "commit", scratch->commit_size_max,
                        "the transaction exceeds this node's size limit of %zu bytes",
                        (size_t)scratch->commit_size_max);
}

static void data_transact_commit(struct data_transact *state) {
    struct slice low;
    struct slice high;
    if (state->first_read_ns != 0) {
        state->elapsed_ns = data__now(state->data) - state->first_read_ns;
    }
    if (interactive_mutations(&state->buffer) == 0 && state->scratch->operation_count == 0) {
        data_transact_commit_reads(state);
        return;
    }
    if (data_transact_encode_commit(state) != STATUS_OK) {
        data__transact_refuse(state);
        return;
    }
    const enum status st =
        command_commit_span(command_trace_skip(buf_slice(&state->scratch->encoded)), &low, &high);
    ASSERT(st == STATUS_OK);
    data__transact_start(state, COMMAND_COMMIT, low, high);
}

// --- One request, on the loop ---

static void data_transact_answer_error(struct data_transact *state, enum command_kind kind,
                                       const struct router_result *result) {
    const struct data_answer answer = {kind, state->txn, result, .commit = state->call.payload,
                                       .call = rpc_call_of(state)};
    data_transact_fail_commit(state, data__result_error(&answer));
}

bool data__transact_resume(struct data_transact *state) {
    state->running = false;
    if (!state->ended[DATA_TRANSACT_CANCELLED]) { return true; }
    data_transact_done_with_request(state);
    data_transact_finish(state);
    return false;
}

static void data_transact_done(struct router_call *call, const struct router_result *result) {
    struct data_transact *state = data__transact_of(call, offsetof(struct data_transact, call));
    if (state->settle.is_active) {
        data__settle_step(&state->settle, state->data, call, result);
        return;
    }
    const struct data_answer answer = {call->kind, state->txn, .result = result};
    if (!data__transact_resume(state)) { return; }
    if (state->is_catching_up) {
        data__transact_caught_up(state, result);
        return;
    }
    if (!data__is_success(&answer) && result->uncertain.v == 0 &&
        !(call->kind == COMMAND_SCAN && result->status == STATUS_OK)) {
        data_transact_answer_error(state, call->kind, result);
        return;
    }
    if (call->kind == COMMAND_COMMIT) {
        data_transact_put_committed(state, result);
        return;
    }
    if (!data__transact_take_snapshot(state, result)) { return; }
    if (call->kind == COMMAND_READ) {
        data__transact_put_rows(state, result->payload, &result->certificate);
    } else {
        data__transact_scanned(state, result);
    }
}

static void data_transact_written(struct data_transact *state) {
    data__transact_writer(state);
    const uint32_t count = interactive_mutations(&state->buffer);
    ASSERT(count > 0);
    proto_put_uint(&state->reply, DATA_TRANSACT_WRITTEN, count);
    data__transact_send(state, false);
}

static void data_transact_rollback(struct data_transact *state) {
    data__transact_writer(state);
    proto_put_uint(&state->reply, DATA_TRANSACT_ROLLED_BACK, 1);
    data__transact_send(state, true);
}

static void data_transact_act(struct data_transact *state) {
    switch (state->request.kind) {
    case DATA_TRANSACT_BEGIN:
        data_transact_begin(state);
        return;
    case DATA_TRANSACT_GET:
    case DATA_TRANSACT_SCAN:
    case DATA_TRANSACT_DOC_GET:
    case DATA_TRANSACT_DOC_WRITE:
    case DATA_TRANSACT_DOC_FIND:
        data__transact_lock(state);
        return;
    case DATA_TRANSACT_WRITE:
        data_transact_written(state);
        return;
    case DATA_TRANSACT_COMMIT:
        data_transact_commit(state);
        return;
    case DATA_TRANSACT_ROLLBACK:
        data_transact_rollback(state);
        return;
    case DATA_TRANSACT_NONE:
    case DATA_TRANSACT_KIND_COUNT:
        break;
    }
    ASSERT(false);
}

static void data_transact_run(struct loop_task *task) {
    struct data_transact *state = data__transact_of(task, offsetof(struct data_transact, task));
    struct rpc_call *call = rpc_call_of(state);
    if (state->finished) {
        data_transact_done_with_request(state);
    } else if (!data__transact_check_doc(state, true)) {
        loop_post_completion(state->data->config.loop, task);
        return;
    } else if (state->refusal.status != STATUS_OK) {
        data__transact_refuse(state);
    } else {
        data_transact_act(state);
    }
    rpc_call_unref(call);
}

// --- The end of a stream, on the loop ---

static void data_transact_end_run(struct loop_task *task) {
    struct data_transact_end_task *end = (struct data_transact_end_task *)(void *)task;
    struct data_transact *state = end->state;
    struct rpc_call *call = rpc_call_of(state);
    state->ended[end->end] = true;
    if (state->running && end->end == DATA_TRANSACT_CANCELLED) {
        MARK("data.transact.cancelled");
        if (state->is_in_doc) {
            data__doc_cancel(state->request.doc);
        } else {
            collection_withdraw(state->data->config.collections, &state->call);
        }
    } else if (state->holding && end->end == DATA_TRANSACT_CANCELLED) {
        state->holding = false;
        data_transact_done_with_request(state);
        data_transact_finish(state);
    } else if (!state->running && !state->holding && !state->finished) {
        data_transact_finish(state);
    }
    rpc_call_unref(call);
}

static void data_transact_end_post(struct rpc_call *call, enum data_transact_end end) {
    struct data_transact *state = rpc_call_state(call);
    struct data_transact_end_task *task = &state->ends[end];
    rpc_call_ref(call);
    *task = (struct data_transact_end_task){
        .task = {.run = data_transact_end_run}, .state = state, .end = end};
    loop_post_completion(state->data->config.loop, &task->task);
}

// --- On a poller ---

static void data_transact_write(struct data_transact *state) {
    state->lent.has_raw_writes = true;
    state->skips_default_ttl |= state->scratch->skips_default_ttl;
    if (data__buffer_mutations(&state->buffer, state->scratch, state->scratch->operation_count,
                               "write.mutations", &state->refusal) == STATUS_OK) {
        (void)data__transact_charge(state);
    }
}

static void data_transact_take_token(struct data_transact *state) {
    struct data_transact_request *request = &state->request;
    if (interactive_retry_decode(request->retry, request->keyspace, &state->retry) != STATUS_OK) {
        (void)data__refuse(&state->refusal, STATUS_INVALID_ARGUMENT, "begin.retry", 0,
                           "the token is not from an earlier attempt; pass `retry` unchanged");
        return;
    }
    request->begin = state->retry.begin;
    (void)data__transact_charge(state);
}

static void data_transact_message(void *ctx, struct rpc_call *call, struct slice message) {
    struct data *data = ctx;
    struct data_transact *state = rpc_call_state(call);
    data__timer_begin(&state->timer, loop_monotonic_ns());
    data__refusal_init(&state->refusal);
    state->scratch = data__scratch_take_for(data, call);
    // What was read and written before must still be granted, above all at the commit.
    enum status st = state->refusal.status = access_need_again(call, &state->refusal.err);
    // A nested call borrows its request from a message that the parent has already charged.
    if (st == STATUS_OK && !rpc_call_is_nested(call) &&
        !data_transact_resize(state, RPC_POOL_REQUESTS, &state->request_size, message.size)) {
        st = STATUS_OVERLOADED;
        rpc_drop_message(call);
    }
    if (st == STATUS_OK) {
        st = data__decode_transact(state->scratch, state->keyspace, message, &state->request,
                                   &state->refusal);
    }
    if (st == STATUS_OK && state->request.kind == DATA_TRANSACT_WRITE) {
        data_transact_write(state);
    }
    if (st == STATUS_OK && state->request.retry.size > 0) { data_transact_take_token(state); }
    if (st == STATUS_OK && state->request.kind == DATA_TRANSACT_COMMIT) {
        (void)!data__decode_uses(state->request.body, state->scratch->operation_count,
                                 &state->buffer, &state->refusal);
    }
    rpc_call_ref(call);
    state->task = (struct loop_task){.run = data_transact_run};
    if (rpc_call_is_nested(call)) {
        data_transact_run(&state->task);  // already on the loop
    } else {
        (void)data__transact_check_doc(state, false);
        loop_post_completion(data->config.loop, &state->task);
    }
}

static void data_transact_open(void *ctx, struct rpc_call *call, struct slice request) {
    struct data_transact *state = rpc_call_state(call);
    struct data *data = ctx;
    (void)request;
    state->data = data;
    state->call.done = data_transact_done;
    state->call.privileged = rpc_call_is_privileged(call);
    state->call.is_background = rpc_call_is_background(call);
    state->call.story = &state->timer.story;
    state->trace = data__trace(call);
    state->deadline_ns = rpc_call_deadline_ns(call);
    interactive_init(&state->buffer, data->config.commit_size_max);
    buf_init(&state->out, DATA_RESPONSE_SIZE_MAX);
    buf_init(&state->fold, COMMAND_READ_SIZE_MAX);
    rpc_read(call);
}

static void data_transact_writable(void *ctx, struct rpc_call *call) {
    struct data_transact *state = rpc_call_state(call);
    (void)ctx;
    if (!atomic_load(&state->stopped)) { rpc_read(call); }
}

static void data_transact_half_closed(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_transact_end_post(call, DATA_TRANSACT_HALF_CLOSED);
}

static void data_transact_cancelled(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_transact_end_post(call, DATA_TRANSACT_CANCELLED);
}

static void data_transact_drain(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_transact_end_post(call, DATA_TRANSACT_DRAIN);
}

static void data_transact_released(void *ctx, struct rpc_call *call) {
    struct data_transact *state = rpc_call_state(call);
    (void)ctx;
    if (state->data == NULL) { return; }
    ASSERT(!state->running && state->scratch == NULL);
    interactive_deinit(&state->buffer);
    interactive_retry_deinit(&state->retry);
    buf_deinit(&state->out);
    buf_deinit(&state->fold);
}

void data__transact_register(struct data *self) {
    static const struct rpc_handler handler = {
        .start = data_transact_open,
        .message = data_transact_message,
        .half_closed = data_transact_half_closed,
        .writable = data_transact_writable,
        .cancelled = data_transact_cancelled,
        .drain = data_transact_drain,
        .released = data_transact_released,
    };
    struct rpc_method method = {.path = "/lightcone.v1.Data/Transact",
                                .kind = RPC_BIDI_STREAM,
                                .may_be_recalled = true,
                                .state_size = sizeof(struct data_transact),
                                .handler = &handler,
                                .ctx = self};
    rpc_register(self->config.server, &method);
}
