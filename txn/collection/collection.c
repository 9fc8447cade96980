// SPDX-License-Identifier: Apache-2.0
// The service, and the life of a call. A local replica may answer before gateway_start returns, so
// steps are queued in the run, and one loop executes them. That keeps the stack flat, and gives
// one place to yield and to enforce the memory limits.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "txn/collection/collection_runner.h"
#include "txn/router/router_route.h"

#include <stdalign.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum {
    MEMORY_SIZE_DEFAULT = 256 << 20,
    CACHE_SIZE_DEFAULT = 8 << 20,
    CALL_MEMORY_SIZE_MAX = 128 << 20,
    KEY_SCRATCH_SIZE = 2 * SHARD_KEY_SIZE_MAX,
    CHUNK_SIZE = 2 << 10,
    TURN_WORK_MAX = 256 << 10,
    CALL_WORK = 4 << 10,
};

struct collection_chunk {
    struct collection_chunk *next;
    size_t size, used;
    alignas(max_align_t) uint8_t bytes[];
};

// --- The service

struct collection_service *collection_create(const struct collection_config *config) {
    ASSERT(config->env != NULL && config->hlc != NULL && config->gateway != NULL);
    struct collection_service *self = mem_alloc(sizeof(*self));
    self->config = *config;
    if (config->commit_size_max == 0) { self->config.commit_size_max = SHARD_COMMIT_SIZE_MAX; }
    self->memory.capacity =
        config->memory_size_max != 0 ? config->memory_size_max : MEMORY_SIZE_DEFAULT;
    self->cache.size_max =
        config->cache_size_max != 0 ? config->cache_size_max : CACHE_SIZE_DEFAULT;
    heap_init(&self->timers);
    collection_entries_init(&self->old_entries);
    collection_entries_init(&self->new_entries);
    collection_entries_init(&self->other_entries);
    buf_init(&self->key, KEY_SCRATCH_SIZE);
    const enum status st = buf_reserve(&self->key, KEY_SCRATCH_SIZE);
    ASSERT(st == STATUS_OK);
    return self;
}

static void cancel(struct collection_run *run) {
    ASSERT(!run->has_ended);
    run->is_cancelled = true;
    if (run->is_calling) {
        gateway_cancel(run->op.service->config.gateway, &run->sent);
        return;
    }
    collection__fail(&run->op, STATUS_CANCELLED, "the call was cancelled");
    collection__drive(&run->op);
}

void collection_destroy(struct collection_service *self) {
    if (self == NULL) { return; }
    self->is_closing = true;
    while (self->runs != NULL) {
        cancel(self->runs);
    }
    collection__cache_clear(&self->cache);
    fair_pool_deinit(&self->memory);
    heap_deinit(&self->timers);
    buf_deinit(&self->key);
    collection_entries_deinit(&self->old_entries);
    collection_entries_deinit(&self->new_entries);
    collection_entries_deinit(&self->other_entries);
    mem_free(self);
}

uint64_t collection_memory_size(const struct collection_service *self) {
    return self->memory.used;
}

uint64_t collection_deadline_ns(const struct collection_service *self) {
    return timers_deadline_ns(&self->timers);
}

bool collection_on_time(struct collection_service *self) {
    return collection_deadline_ns(self) != UINT64_MAX &&
           timers_fire(&self->timers, env_now(self->config.env));
}

struct hlc_ts collection__clock(const struct collection_service *self) {
    return hlc_now(self->config.hlc, env_wall_us(self->config.env));
}

uint64_t collection__now_ns(const struct collection_op *op) {
    return env_now(op->service->config.env);
}

// --- Memory

void *collection__state(struct collection_op *op, size_t size, void (*release)(void *state)) {
    ASSERT(op->state == NULL);
    collection__run_of(op)->release = release;
    op->state = mem_alloc(size);
    return op->state;
}

static struct collection_chunk *add_chunk(struct collection_run *run, size_t size) {
    struct fair_pool *pool = &run->op.service->memory;
    struct collection_chunk *chunk = mem_realloc(NULL, sizeof(*chunk) + size);
    *chunk = (struct collection_chunk){.size = size};
    run->is_over_budget |= !fair_pool_admits(pool, run->owner, size);
    fair_pool_charge(pool, run->owner, size);
    run->memory_size += size;
    // A chunk for one large item goes second, so that the first keeps serving small ones.
    struct collection_chunk **link =
        size > CHUNK_SIZE && run->chunks != NULL ? &run->chunks->next : &run->chunks;
    LL_PREPEND(*link, chunk);
    return chunk;
}

static void *alloc_uninitialized(struct collection_op *op, size_t size) {
    struct collection_run *run = collection__run_of(op);
    struct collection_chunk *chunk = run->chunks;
    size = (size + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    if (chunk == NULL || chunk->size - chunk->used < size) {
        chunk = add_chunk(run, max_u64(size, CHUNK_SIZE));
    }
    chunk->used += size;
    return chunk->bytes + chunk->used - size;
}

void *collection__alloc(struct collection_op *op, size_t size) {
    return memset(alloc_uninitialized(op, size), 0, size);
}

struct slice collection__copy(struct collection_op *op, struct slice bytes) {
    if (bytes.size == 0) { return SLICE_EMPTY; }
    return slice_make(memcpy(alloc_uninitialized(op, bytes.size), bytes.data, bytes.size),
                      bytes.size);
}

struct slice collection__key(struct collection_op *op, struct slice root,
                             enum status (*build)(struct buf *out, struct slice root)) {
    struct buf *key = &op->service->key;
    buf_reset(key);
    const enum status st = build(key, root);
    ASSERT(st == STATUS_OK);
    return collection__copy(op, buf_slice(key));
}

void collection__forget(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    if (run->forgetting != NULL) { run->forgetting(op->state); }
    while (run->chunks != NULL) {
        struct collection_chunk *chunk = run->chunks;
        run->chunks = chunk->next;
        mem_free(chunk);
    }
    if (run->memory_size > 0) {
        fair_pool_release(&op->service->memory, run->owner, run->memory_size);
    }
    run->memory_size = 0;
    run->is_over_budget = false;
    op->rows = NULL;
    op->row_count = 0;
    op->resume = SLICE_EMPTY;
}

// --- Steps

static void on_timer(void *ctx) {
    struct collection_run *run = ctx;
    run->work = 0;
    run->step = run->woken;
    collection__drive(&run->op);
}

struct collection_op *collection__create(struct collection_service *self,
                                         struct collection_call *call, collection_step_fn first) {
    struct collection_run *run = mem_alloc(sizeof(*run));
    run->op.service = self;
    run->op.call = call;
    run->op.level = call->level;
    run->step = first;
    run->timer = (struct timer){.fire = on_timer, .ctx = run};
    run->owner = participant_owner(COMMAND_READ, call->root, call->privileged);
    run->rate_mode = call->rate_mode;
    buf_init(&run->payload, COMMAND_PAYLOAD_SIZE_MAX);
    DL_APPEND(self->runs, run);
    call->op = &run->op;
    return &run->op;
}

static void destroy(struct collection_run *run) {
    struct collection_service *service = run->op.service;
    ASSERT(!run->is_calling);
    collection_entries_trim(&service->old_entries);
    collection_entries_trim(&service->new_entries);
    collection_entries_trim(&service->other_entries);
    collection__forget(&run->op);
    if (run->release != NULL) { run->release(run->op.state); }
    mem_free(run->op.state);
    interactive_deinit(&run->own);
    buf_deinit(&run->payload);
    mem_free(run);
}

static void take_step(struct collection_run *run) {
    struct collection_op *op = &run->op;
    const collection_step_fn step = run->step;
    // A call that exceeds the whole pool would be OVERLOADED forever.
    const size_t size_max = min_u64(op->service->memory.capacity, CALL_MEMORY_SIZE_MAX);
    run->step = NULL;
    if (run->is_cancelled || op->service->is_closing) {
        collection__fail(op, STATUS_CANCELLED, "the call was cancelled");
    } else if (run->memory_size > size_max) {
        collection__end(op, &(struct router_result){
                                STATUS_INVALID_ARGUMENT,
                                .detail = SLICE_LITERAL("the documents of this call take too much "
                                                        "memory; use fewer at a time"),
                                .reason = "TOO_MANY_ENTRIES", .limit = size_max});
    } else if (run->is_over_budget) {
        collection__fail(op, STATUS_OVERLOADED, "this node has too many documents in memory");
    } else if (run->work >= TURN_WORK_MAX) {
        collection__sleep(op, collection__now_ns(op) + 1, step);
    } else {
        step(op);
    }
}

void collection__drive(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    if (run->is_running) { return; }
    run->is_running = true;
    while (run->step != NULL && !run->has_ended) {
        take_step(run);
    }
    run->is_running = false;
    if (run->has_ended) { destroy(run); }
}

bool collection__is_tired(struct collection_op *op, size_t size) {
    struct collection_run *run = collection__run_of(op);
    run->work += size;
    return run->work >= TURN_WORK_MAX;
}

void collection__yield(struct collection_op *op, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    ASSERT(run->step == NULL);
    run->step = next;
}

void collection__sleep(struct collection_op *op, uint64_t until_ns, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    run->woken = next;
    heap_put(&op->service->timers, &run->timer.node, until_ns);
}

// --- Attempts

static void begin_attempt(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    const struct collection_txn *txn = op->call->txn;
    collection__forget(op);
    interactive_deinit(&run->own);
    op->level = run->commits || txn != NULL ? (struct command_snapshot){0} : op->call->level;
    op->snapshot = txn != NULL ? txn->snapshot : HLC_ZERO;
    op->buffer = txn != NULL ? txn->buffer : NULL;
    op->is_certain = op->is_peeking = false;
    op->read_size_max = 0;
    op->tolerated = STATUS_OK;
    if (run->commits && txn == NULL) {
        interactive_init(&run->own, op->service->config.commit_size_max);
        op->buffer = &run->own;
    }
    // An idle shard would choose the same old snapshot again and again.
    if ((op->buffer != NULL || op->retry_count > 0) && op->level.at.v == 0 &&
        command_consistency_is_strong(op->level.consistency)) {
        op->level.at_least = hlc_larger(op->level.at_least, collection__clock(op->service));
    }
    collection__yield(op, run->first);
}

void collection__begin(struct collection_op *op, bool commits, collection_step_fn first) {
    struct collection_run *run = collection__run_of(op);
    run->first = first;
    run->commits = commits;
    op->retry_count = 0;
    begin_attempt(op);
}

uint64_t collection__backoff(struct collection_op *op) {
    uint64_t at_ns = collection__now_ns(op);
    if (op->retry_count > 0) {
        at_ns += router_route_backoff_ns(op->retry_count - 1, env_random(op->service->config.env));
    }
    op->retry_count++;
    return at_ns < op->call->deadline_ns ? max_u64(at_ns, 1) : 0;
}

void collection__retry(struct collection_op *op) {
    const uint64_t at_ns = op->call->txn == NULL ? collection__backoff(op) : 0;
    if (at_ns == 0) {
        collection__fail(op, STATUS_ABORTED_RETRY, "%s",
                         op->call->txn != NULL
                             ? "the read conflicts with a recent write; retry the transaction"
                             : "the call conflicted with other writes until its deadline");
    } else if (op->retry_count == 1) {
        collection__yield(op, begin_attempt);
    } else {
        collection__sleep(op, at_ns, begin_attempt);
    }
}

// --- Calls to the gateway

static void on_result(struct router_call *call, const struct router_result *result) {
    struct collection_run *run =
        (struct collection_run *)(void *)((char *)call - offsetof(struct collection_run, sent));
    const bool is_nested = run->is_running;
    run->is_calling = false;
    run->work = is_nested ? run->work + CALL_WORK + result->payload.size : 0;
    run->is_running = true;
    if (run->is_cancelled && result->status != STATUS_OK) {
        collection__end(&run->op, result);
    } else {
        run->answered(&run->op, result);
    }
    if (run->is_cancelled && !run->has_ended) {
        collection__fail(&run->op, STATUS_CANCELLED, "the call was cancelled");
    }
    run->is_running = is_nested;
    collection__drive(&run->op);
}

struct router_call *collection__prepare(struct collection_op *op, enum command_kind kind) {
    struct collection_run *run = collection__run_of(op);
    ASSERT(!run->is_calling);
    run->sent = (struct router_call){.kind = kind,
                                     .deadline_ns = op->call->deadline_ns,
                                     .done = on_result,
                                     .story = op->call->story,
                                     .privileged = op->call->privileged};
    run->sent.is_background = op->call->is_background || op->call->kind == COLLECTION_CALL_CHANGE;
    return &run->sent;
}

// Only the first call that pays can be refused.
static void start_call(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    enum gateway_rate_mode mode = run->rate_mode;
    if (run->are_reads_free && run->sent.kind != COMMAND_COMMIT) {
        mode = GATEWAY_RATE_FREE;
    } else if (mode == GATEWAY_RATE_NEW && run->sent.kind != COMMAND_PIN) {
        run->rate_mode = GATEWAY_RATE_ONGOING;
    }
    run->sent.payload = buf_slice(&run->payload);
    run->is_calling = true;
    gateway_admit(op->service->config.gateway, &run->sent, mode);
}

void collection__expect(struct collection_op *op, collection_answer_fn answered) {
    collection__run_of(op)->answered = answered;
    collection__run_of(op)->is_calling = true;
}

void collection__send(struct collection_op *op, collection_answer_fn answered) {
    collection__run_of(op)->answered = answered;
    collection__yield(op, start_call);
}

// --- Ending

void collection__finish(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    struct collection_call *call = (struct collection_call *)op->call;
    ASSERT(!run->has_ended);
    run->has_ended = true;
    timer_stop(&op->service->timers, &run->timer);
    collection__leave_line(op);
    DL_DELETE(op->service->runs, run);
    if (op->result.timestamp.v == 0 && call->kind != COLLECTION_CALL_WRITE) {
        op->result.timestamp = op->snapshot;
    }
    call->op = NULL;
    call->done(call, &op->result);
}

// These depend on the stored data, so an earlier copy of the same request may have passed.
static bool is_final_refusal(enum status st) {
    return st == STATUS_INVALID_ARGUMENT || st == STATUS_NOT_SUPPORTED ||
           st == STATUS_SNAPSHOT_TOO_OLD;
}

void collection__end(struct collection_op *op, const struct router_result *result) {
    struct collection_run *run = collection__run_of(op);
    const collection_answer_fn refusing = run->refusing;
    if (refusing != NULL && !run->is_cancelled && is_final_refusal(result->status)) {
        run->refusing = NULL;
        refusing(op, result);
        return;
    }
    op->result = (struct collection_result){.base = *result};
    if (run->is_in_doubt) {
        op->result.base = (struct router_result){STATUS_UNKNOWN_OUTCOME, .detail = result->detail};
    }
    collection__finish(op);
}

void collection__fail(struct collection_op *op, enum status st, const char *format, ...) {
    char text[COLLECTION_MESSAGE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ASSERT(st != STATUS_OK);
    collection__end(op, &(struct router_result){st, .detail = slice_from_string(text)});
}

void collection__fail_memory(struct collection_op *op) {
    collection__fail(op, STATUS_RESOURCE_EXHAUSTED, "out of memory");
}

void collection__fail_buffer(struct collection_op *op, enum status st,
                             const struct interactive_refusal *why) {
    collection__end(op, &(struct router_result){st, .detail = slice_from_string(why->err.message),
                                                .reason = why->limit != 0 ? "TOO_MANY_ENTRIES" : "",
                                                .limit = why->limit});
}

void collection__refuse(struct collection_op *op, enum status st,
                        const struct collection_rejection *why) {
    collection__end(op, &(struct router_result){st, .detail = slice_from_string(why->message),
                                                .reason = why->reason, .field = why->index});
}

// --- Calls

static void refuse_version(struct collection_op *op) {
    collection__fail(op, STATUS_FAILED_PRECONDITION,
                     "collection calls need cluster version %d; once all nodes run this release, "
                     "run `lightcone cluster upgrade`",
                     CLUSTER_VERSION_COLLECTIONS);
}

void collection_start(struct collection_service *self, struct collection_call *call) {
    static const collection_step_fn firsts[] = {[COLLECTION_CALL_GET] = collection__get,
                                                [COLLECTION_CALL_WRITE] = collection__write,
                                                [COLLECTION_CALL_FIND] = collection__find,
                                                [COLLECTION_CALL_LIST] = collection__list,
                                                [COLLECTION_CALL_CHANGE] = collection__change,
                                                [COLLECTION_CALL_VERIFY] = collection__verify};
    ASSERT(call->root.size > SHARD_KEYSPACE_PREFIX_SIZE);
    collection_step_fn first = firsts[call->kind];
    if (!env_has_version(self->config.env, CLUSTER_VERSION_COLLECTIONS)) { first = refuse_version; }
    collection__drive(collection__create(self, call, first));
}

void collection_cancel(struct collection_service *self, struct collection_call *call) {
    ASSERT(call->op != NULL && call->op->service == self);
    cancel(collection__run_of(call->op));
}
