// SPDX-License-Identifier: Apache-2.0
// What the handlers of the service share.
#include "api/data/data_internal.h"
#include "api/data/doc.h"
#include "api/rpc/admission.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum {
    DATA_ITEMS_MAX = 16384,
    DATA_STREAM_ITEMS_MAX = 4096,
    DATA_SCRATCH_KEPT_MAX = 1 << 20,
    DATA_SCRATCHES_SIZE_MAX = 8 << 20,  // of all unused ones
    DATA_ENCODED_SIZE_MAX = 2 * RPC_MESSAGE_SIZE_MAX,
    DATA_KEYS_SIZE_MAX = 4 * RPC_MESSAGE_SIZE_MAX,
};
static const uint64_t DATA_TRANSACT_BYTES_MAX = UINT64_C(256) << 20;
static const uint64_t DATA_DEADLINE_NS = UINT64_C(10000000000);
// Time for an answer to travel: a tenth of what is left, but between these two (and half of it).
static const uint64_t DATA_MARGIN_NS_MIN = UINT64_C(2000000);
static const uint64_t DATA_MARGIN_NS_MAX = UINT64_C(500000000);

static void data_on_burst_end(void *ctx) {
    const struct data *self = ctx;
    loop_ring_due(self->config.loop);
}

struct data *data_create(const struct data_config *config) {
    struct data *self = mem_alloc(sizeof(*self));
    self->config = *config;
    if (self->config.commit_size_max == 0) { self->config.commit_size_max = SHARD_COMMIT_SIZE_MAX; }
    if (self->config.items_max == 0) { self->config.items_max = DATA_ITEMS_MAX; }
    if (self->config.transact_bytes_max == 0) {
        self->config.transact_bytes_max = DATA_TRANSACT_BYTES_MAX;
    }
    if (self->config.stream_items_max == 0) {
        self->config.stream_items_max = DATA_STREAM_ITEMS_MAX;
    }
    ASSERT(self->config.stream_items_max <= DATA_ITEMS_MAX);
    int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    directory_holder_init(&self->directory);
    data_set_slow_ms(self, DATA_SLOW_MS);
    buf_init(&self->out, DATA_RESPONSE_SIZE_MAX);
    rpc_pool_set_capacity(config->server, RPC_POOL_BATCH_ITEMS, self->config.items_max);
    rpc_pool_set_capacity(config->server, RPC_POOL_TRANSACTIONS, self->config.transact_bytes_max);
    data__unary_register(self);
    data__doc_register(self);
    data__batch_register(self);
    data__scan_register(self);
    data__transact_register(self);
    rpc_set_burst_end(self->config.server, data_on_burst_end, self);
    return self;
}

static void data_scratch_destroy(struct data_scratch *scratch) {
    mem_free(scratch->mutations);
    mem_free(scratch->conditions);
    mem_free(scratch->reads);
    mem_free(scratch->keys);
    buf_deinit(&scratch->full_keys);
    buf_deinit(&scratch->encoded);
    buf_deinit(&scratch->merges);
    buf_deinit(&scratch->joined);
    mem_free(scratch);
}

void data_destroy(struct data *self) {
    if (self == NULL) { return; }
    ASSERT(self->flushing == NULL);
    while (self->scratches != NULL) {
        struct data_scratch *scratch = self->scratches;
        self->scratches = scratch->next;
        data_scratch_destroy(scratch);
    }
    directory_holder_deinit(&self->directory);
    buf_deinit(&self->out);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void data_set_node(struct data *self, struct gateway *gateway,
                   struct collection_service *collections, struct hlc_clock *hlc,
                   struct node_id node) {
    self->config.collections = collections;
    self->config.gateway = gateway;
    self->config.hlc = hlc;
    self->config.self = node;
}

void data_set_directory(struct data *self, struct directory *directory) {
    directory_holder_take(&self->directory, directory);
}

void data_turn(struct data *self) {
    data__streams_flush(self);
    rpc_replies_flush(self->config.server);
    if (self->out.capacity > DATA_SCRATCH_KEPT_MAX) {
        buf_deinit(&self->out);
        buf_init(&self->out, DATA_RESPONSE_SIZE_MAX);
    }
}

void data__refuse_overload(struct data_refusal *out, const struct rpc_call *call,
                           enum rpc_pool pool) {
    const struct rpc_error error = rpc_pool_error(call, pool);
    (void)data__refuse(out, error.status, NULL, error.limit, "%s",
                       (const char *)error.message.data);
}

static size_t data_scratch_size(const struct data_scratch *scratch) {
    return scratch->mutation_capacity * sizeof(*scratch->mutations) +
           scratch->condition_capacity * sizeof(*scratch->conditions) +
           scratch->read_capacity * sizeof(*scratch->reads) +
           COMMAND_READ_KEYS_MAX * sizeof(*scratch->keys) + scratch->full_keys.capacity +
           scratch->encoded.capacity + scratch->merges.capacity + scratch->joined.capacity;
}

struct data_scratch *data__scratch_take(struct data *self) {
    (void)pthread_mutex_lock(&self->mu);
    struct data_scratch *scratch = self->scratches;
    if (scratch != NULL) {
        self->scratches = scratch->next;
        self->scratches_size -= data_scratch_size(scratch);
    }
    (void)pthread_mutex_unlock(&self->mu);
    if (scratch == NULL) {
        scratch = mem_alloc(sizeof(*scratch));
        scratch->keys = mem_alloc_array(COMMAND_READ_KEYS_MAX, sizeof(*scratch->keys));
        buf_init(&scratch->full_keys, DATA_KEYS_SIZE_MAX);
        buf_init(&scratch->encoded, DATA_ENCODED_SIZE_MAX);
        buf_init(&scratch->merges, DATA_ENCODED_SIZE_MAX);
        buf_init(&scratch->joined, DATA_ENCODED_SIZE_MAX);
    }
    buf_reset(&scratch->full_keys);
    buf_reset(&scratch->encoded);
    scratch->directory = directory_holder_get(&self->directory);
    scratch->trace.present = false;
    scratch->call = NULL;
    scratch->commit_size_max = self->config.commit_size_max;
    return scratch;
}

struct data_scratch *data__scratch_take_for(struct data *self, struct rpc_call *call) {
    struct data_scratch *scratch = data__scratch_take(self);
    access_view_open(&scratch->access, call);
    scratch->call = call;
    return scratch;
}

static bool data_scratch_is_large(const struct data_scratch *scratch) {
    return scratch->full_keys.capacity > DATA_SCRATCH_KEPT_MAX ||
           scratch->encoded.capacity > DATA_SCRATCH_KEPT_MAX ||
           scratch->merges.capacity > DATA_SCRATCH_KEPT_MAX;
}

void data__scratch_give(struct data *self, struct data_scratch *scratch) {
    directory_unref(scratch->directory);
    scratch->directory = NULL;
    access_view_close(&scratch->access);
    (void)pthread_mutex_lock(&self->mu);
    const bool is_kept =
        !data_scratch_is_large(scratch) && self->scratches_size < DATA_SCRATCHES_SIZE_MAX;
    if (is_kept) {
        scratch->next = self->scratches;
        self->scratches = scratch;
        self->scratches_size += data_scratch_size(scratch);
    }
    (void)pthread_mutex_unlock(&self->mu);
    if (!is_kept) { data_scratch_destroy(scratch); }
}

struct command_trace data__trace(const struct rpc_call *call) {
    return command_trace_parse(rpc_call_metadata(call, SLICE_LITERAL(COMMAND_TRACE_HEADER)));
}

void data__count(struct data *self, enum command_kind kind) {
    atomic_uint_fast64_t *counter = &self->statuses;
    const enum command_subject subject = command_traits(kind).subject;
    if (subject == COMMAND_OF_KEYS) { counter = &self->reads; }
    if (subject == COMMAND_OF_RANGE) { counter = &self->scans; }
    if (kind == COMMAND_COMMIT) { counter = &self->commits; }
    atomic_fetch_add_explicit(counter, 1, memory_order_relaxed);
}

enum status data__observe(struct data *self, struct hlc_ts hlc) {
    if (hlc.v == 0) { return STATUS_OK; }
    return hlc_observe(self->config.hlc, hlc, env_wall_us(self->config.env));
}

uint64_t data__deadline(uint64_t now_ns, uint64_t wish_ns) {
    return wish_ns == UINT64_MAX ? now_ns + DATA_DEADLINE_NS : wish_ns;
}

uint64_t data__answer_deadline(uint64_t now_ns, uint64_t wish_ns) {
    const uint64_t deadline_ns = data__deadline(now_ns, wish_ns);
    if (wish_ns == UINT64_MAX || deadline_ns <= now_ns) { return deadline_ns; }
    const uint64_t left_ns = deadline_ns - now_ns;
    uint64_t margin_ns = left_ns / 10;
    if (margin_ns < DATA_MARGIN_NS_MIN) { margin_ns = DATA_MARGIN_NS_MIN; }
    if (margin_ns > DATA_MARGIN_NS_MAX) { margin_ns = DATA_MARGIN_NS_MAX; }
    return deadline_ns - (margin_ns < left_ns / 2 ? margin_ns : left_ns / 2);
}

void data_stats(const struct data *self, struct data_stats *out) {
    *out = (struct data_stats){
        .reads = atomic_load_explicit(&self->reads, memory_order_relaxed),
        .scans = atomic_load_explicit(&self->scans, memory_order_relaxed),
        .commits = atomic_load_explicit(&self->commits, memory_order_relaxed),
        .statuses = atomic_load_explicit(&self->statuses, memory_order_relaxed),
        .refused = atomic_load_explicit(&self->refused, memory_order_relaxed),
        .messages = atomic_load_explicit(&self->messages, memory_order_relaxed),
        .in_flight = rpc_pool_stats(self->config.server, RPC_POOL_BATCH_ITEMS).used,
    };
}
