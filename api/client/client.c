// SPDX-License-Identifier: Apache-2.0
// The client and its one thread, which sleeps in the completion queue: until an event, a deadline
// or a retry that is due. Another thread that starts a request with an earlier deadline wakes it
// with an empty batch on a call that is never sent.
#include "api/client/bypass.h"
#include "api/client/call.h"
#include "api/client/client_internal.h"
#include "api/client/failover.h"
#include "api/client/homes.h"
#include "api/client/lightcone_history.h"
#include "api/client/stream.h"
#include "api/rpc/core_init.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/shard/shard.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

enum { LC_TIMEOUT_MS = 10000, LC_OUTSTANDING_MAX = 65536, LC_FIRST_MAP_PAUSE_NS = 20000000 };
enum { LC_DRAIN_EVENTS_MAX = 64, LC_DRAIN_READS_PER_NODE = 16 };
static const uint64_t LC_MAP_INTERVAL_NS = UINT64_C(100000000);   // when it is known to be stale
static const uint64_t LC_MAP_AGE_NS_MAX = UINT64_C(10000000000);  // while requests are in flight

static const uint64_t LC_SILENT_NS = UINT64_C(3000000000);  // as long as an attempt to connect

uint64_t lc__now_ns(void) {
    return system_time_ns(CLOCK_MONOTONIC);
}

int lc__thread_start(pthread_t *out, void *(*run)(void *ctx), void *ctx) {
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(out, NULL, run, ctx);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

gpr_timespec lc__timespec(uint64_t monotonic_ns) {
    if (monotonic_ns == UINT64_MAX) { return gpr_inf_future(GPR_CLOCK_MONOTONIC); }
    // gRPC's monotonic clock has an origin of its own, so only the time left carries over.
    const uint64_t now_ns = lc__now_ns();
    if (monotonic_ns <= now_ns) { return gpr_time_0(GPR_CLOCK_MONOTONIC); }
    const uint64_t left_ns = min_u64(monotonic_ns - now_ns, INT64_MAX);
    return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                        gpr_time_from_nanos((int64_t)left_ns, GPR_TIMESPAN));
}

static void lc_random(void *out, size_t size) {
    ssize_t got = getrandom(out, size, 0);
    if (got != (ssize_t)size) { FATAL("cannot get random bytes from the kernel"); }
}

void lc_txn_id_make(uint8_t out[LC_TXN_ID_SIZE]) {
    uint64_t random[2];
    lc_random(random, sizeof(random));
    uint64_t wall_ms = system_time_ns(CLOCK_REALTIME) / 1000000;
    struct txn_id id = txn_id_make(wall_ms, random);
    memcpy(out, id.v, LC_TXN_ID_SIZE);
}

bool lc__is_own_thread(const struct lc_client *self) {
    return self->thread_started && pthread_equal(pthread_self(), self->thread) != 0;
}

// --- Starting batches, and stopping that ---

void lc__start_batch(grpc_call *call, const grpc_op *ops, size_t count, struct lc_tag *tag) {
    atomic_fetch_add_explicit(&tag->order, 1, memory_order_release);
    grpc_call_error error = grpc_call_start_batch(call, ops, count, tag, NULL);
    ASSERT(error == GRPC_CALL_OK);
}

bool lc__may_start(struct lc_client *self) {
    if (self->closing) { return false; }
    self->starting++;
    return true;
}

void lc__start_cancelled(struct lc_client *self) {
    ASSERT(self->starting > 0);
    if (--self->starting == 0) { (void)pthread_cond_broadcast(&self->idle); }
}

void lc__started(struct lc_client *self) {
    (void)pthread_mutex_lock(&self->mu);
    lc__start_cancelled(self);
    (void)pthread_mutex_unlock(&self->mu);
}

void lc__wake_for(struct lc_client *self, uint64_t at_ns) {
    if (at_ns >= self->sleep_until_ns || self->waking || self->closing || lc__is_own_thread(self)) {
        return;
    }
    self->waking = true;
    // An empty batch only queues its tag.
    lc__start_batch(self->wake_call, NULL, 0, &self->wake_tag);
}

// --- The thread ---

static void lc_on_event(struct lc_client *self, const struct lc_tag *tag, bool ok) {
    (void)atomic_load_explicit(&tag->order, memory_order_acquire);
    switch (tag->event) {
    case LC_EVENT_STREAM_WRITTEN:
    case LC_EVENT_STREAM_READ:
    case LC_EVENT_STREAM_INITIAL:
    case LC_EVENT_STREAM_ENDED:
        lc__on_stream_event(tag->owner, tag->event, ok);
        break;
    case LC_EVENT_UNARY:
        lc__on_unary(tag->owner);
        break;
    case LC_EVENT_MAP:
        lc__on_map(tag->owner);
        break;
    case LC_EVENT_HEALTH:
        lc__on_health(tag->owner);
        break;
    case LC_EVENT_CONNECT:
        lc__on_connect(tag->owner);
        break;
    case LC_EVENT_WAKE:
        (void)pthread_mutex_lock(&self->mu);
        self->waking = false;
        (void)pthread_mutex_unlock(&self->mu);
        break;
    }
}

// What is done after each event; returns when to look again.
static uint64_t lc_after_event(struct lc_client *self) {
    uint64_t next_ns = lc__timers_run(self);
    lc__streams_flush(self);
    uint64_t now_ns = lc__now_ns();
    (void)pthread_mutex_lock(&self->mu);
    lc__sharing_flush(self, now_ns);
    lc__failover_tick(self, now_ns);
    uint64_t age_ns = now_ns > self->map_at_ns ? now_ns - self->map_at_ns : 0;
    bool stale = (self->map_wanted && age_ns > LC_MAP_INTERVAL_NS) ||
                 (self->in_flight > 0 && age_ns > LC_MAP_AGE_NS_MAX);
    if (stale && !self->via_gateway) { lc__map_ask(self, now_ns); }
    // A request that came in meanwhile has set its own timer.
    const struct heap_node *first = heap_peek(&self->timers);
    if (first != NULL && first->key < next_ns) { next_ns = first->key; }
    if (self->tick_ns < next_ns) { next_ns = self->tick_ns; }
    next_ns = min_u64(next_ns, lc__sharing_due_ns(self, now_ns));
    self->sleep_until_ns = next_ns;
    (void)pthread_mutex_unlock(&self->mu);
    return next_ns;
}

// The reads that one node's replies start are spread over all nodes, so they make small messages.
// Commits are not held back: they would miss their node's next log write.
static bool lc_should_drain(struct lc_client *self) {
    if (self->reads_started == 0 || self->mode != LC_BATCH) { return false; }
    (void)pthread_mutex_lock(&self->mu);
    const bool should = self->reads_started < self->in_flight &&
                        self->reads_started < LC_DRAIN_READS_PER_NODE * (self->node_count - 1);
    (void)pthread_mutex_unlock(&self->mu);
    return should;
}

// Handles the events that are ready, without waiting for any.
static void lc_drain(struct lc_client *self) {
    for (uint32_t i = 0; i < LC_DRAIN_EVENTS_MAX && lc_should_drain(self); i++) {
        const grpc_event event =
            grpc_completion_queue_next(self->cq, gpr_inf_past(GPR_CLOCK_MONOTONIC), NULL);
        if (event.type != GRPC_OP_COMPLETE) { break; }
        lc_on_event(self, event.tag, event.success != 0);
    }
    self->reads_started = 0;
}

static void *lc_run(void *arg) {
    struct lc_client *self = arg;
    uint64_t next_ns = UINT64_MAX;
    for (;;) {
        grpc_event event = grpc_completion_queue_next(self->cq, lc__timespec(next_ns), NULL);
        if (event.type == GRPC_QUEUE_SHUTDOWN) { return NULL; }
        self->in_event = true;
        if (event.type == GRPC_OP_COMPLETE) { lc_on_event(self, event.tag, event.success != 0); }
        lc_drain(self);
        next_ns = lc_after_event(self);
        self->in_event = false;
    }
}

// --- Making ---

static enum status lc_map_from(struct lc_client *self, struct lc_node *node, uint64_t deadline_ns,
                               struct err *err) {
    struct lc_blocking call = {.link = node->link, .deadline_ns = deadline_ns};
    grpc_byte_buffer *response = NULL;
    (void)lc__link_wait(node->link, deadline_ns);
    enum status st = lc__blocking_call(&call, &response, err);
    if (st != STATUS_OK) { return st; }
    grpc_slice flat = lc__flat(response);
    (void)pthread_mutex_lock(&self->mu);
    st = lc__map_take(self, lc__slice(&flat));
    (void)pthread_mutex_unlock(&self->mu);
    grpc_slice_unref(flat);
    grpc_byte_buffer_destroy(response);
    if (st == STATUS_WRONG_CLUSTER) { return err_set(err, STATUS_UNAVAILABLE, LC_FOREIGN); }
    return st == STATUS_OK ? st : err_set(err, st, "cannot decode the shard map");
}

// Returns the place of the first address that serves, or else connects. Requests avoid silent ones
// before it for a while.
static uint32_t lc_pass_silent(struct lc_client *self, uint64_t until_ns) {
    struct lc_link *links[LC_ADDRESSES_MAX] = {0};
    if (self->node_count < 2) { return 0; }
    for (uint32_t i = 0; i < self->node_count; i++) {
        links[i] = self->nodes[i]->link;
    }
    const uint32_t first = lc__first_serving(links, self->node_count, until_ns) % self->node_count;
    for (uint32_t i = 0; i < first; i++) {
        if (lc__link_health(links[i]) != LC_SILENT) { continue; }
        self->nodes[i]->usable_at_ns = lc__now_ns() + LC_SILENT_NS;
    }
    return first;
}

// Fetches the first map, from one address after the other until the time is up.
static enum status lc_first_map(struct lc_client *self, struct err *err) {
    const uint64_t whole_ns = (uint64_t)self->timeout_ms * UINT64_C(1000000);
    const uint64_t until_ns = lc__now_ns() + whole_ns;
    enum status st = STATUS_UNAVAILABLE;
    struct err cause = {0};  // a later attempt that only runs out of time must not hide it
    for (uint32_t i = lc_pass_silent(self, until_ns - whole_ns / 2); lc__now_ns() < until_ns; i++) {
        uint64_t turn_ns = lc__now_ns() + whole_ns / self->node_count;
        struct lc_node *node = self->nodes[i % self->node_count];
        st = lc_map_from(self, node, turn_ns < until_ns ? turn_ns : until_ns, err);
        if (st == STATUS_UNAVAILABLE && err != NULL) { cause = *err; }
        if (st == STATUS_DEADLINE_EXCEEDED && cause.status != STATUS_OK) {
            st = err_set(err, st, "timed out after: %s", cause.message);
        }
        struct err refusal = {0};
        if ((st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED) &&
            lc__nodes_refusal(self, &refusal)) {
            st = err_set(err, refusal.status, "%s", refusal.message);
        }
        if (st != STATUS_UNAVAILABLE && st != STATUS_DEADLINE_EXCEEDED) { break; }
        lc__standby_resolve(node, lc__now_ns());
        system_sleep_ns(LC_FIRST_MAP_PAUSE_NS);
    }
    return st;
}

static struct lc_client *lc_make(const struct lc_config *config) {
    struct lc_client *self = mem_alloc(sizeof(*self));
    uint64_t seed = 0;
    lc_random(&seed, sizeof(seed));
    prng_init(&self->prng, seed);
    self->mode = config->mode;
    self->via_gateway = config->via_gateway;
    (void)snprintf(self->region, sizeof(self->region), "%s",
                   config->region != NULL ? config->region : "");
    (void)snprintf(self->zone, sizeof(self->zone), "%s", config->zone != NULL ? config->zone : "");
    self->timeout_ms = config->timeout_ms == 0 ? LC_TIMEOUT_MS : config->timeout_ms;
    self->outstanding_max =
        config->outstanding_max == 0 ? LC_OUTSTANDING_MAX : config->outstanding_max;
    int error = pthread_mutex_init(&self->mu, NULL);
    error |= pthread_cond_init(&self->idle, NULL);
    ASSERT(error == 0);
    self->cq = grpc_completion_queue_create_for_next(NULL);
    self->map = shard_map_create();
    self->sleep_until_ns = UINT64_MAX;
    self->tick_ns = UINT64_MAX;
    self->wake_tag = (struct lc_tag){.event = LC_EVENT_WAKE, .owner = self};
    heap_init(&self->timers);
    buf_init(&self->message, 2 * LC_MESSAGE_SIZE_MAX);
    return self;
}

static enum status lc_check_place(const struct lc_config *config, struct err *err) {
    const char *places[] = {config->region, config->zone};
    for (uint32_t i = 0; i < 2; i++) {
        if (places[i] == NULL || strlen(places[i]) < LC_PLACE_SIZE) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: longer than %d bytes",
                       i == 0 ? "region" : "zone", LC_PLACE_SIZE - 1);
    }
    return STATUS_OK;
}

enum status lc_connect(const struct lc_config *config, struct lc_client **out_client,
                       struct err *err) {
    return lc_connect_tls(config, NULL, NULL, out_client, err);
}

enum status lc_connect_tls(const struct lc_config *config, const char *certs, const char *token,
                           struct lc_client **out_client, struct err *err) {
    ASSERT(config->address_count > 0 && config->address_count <= LC_ADDRESSES_MAX);
    rpc_core_init();
    grpc_init();
    struct lc_client *self = lc_make(config);
    enum status st = lc__credentials_init(&self->credentials, certs, token, err);
    if (st == STATUS_OK) { st = lc_check_place(config, err); }
    if (st == STATUS_OK) { st = lc__sharing_init(self, err); }
    for (uint32_t i = 0; st == STATUS_OK && i < config->address_count; i++) {
        struct lc_node *node = lc__node(self, config->addresses[i], 0);
        if (node == NULL) {
            st = err_set(err, STATUS_INVALID_ARGUMENT, "the address is too long");
        } else {
            node->named = true;
        }
    }
    if (st == STATUS_OK) { st = lc_first_map(self, err); }
    if (st == STATUS_OK) {
        self->wake_call = lc__link_route(self->nodes[0]->link, LC_ROUTE_HEALTH, self->cq,
                                         UINT64_MAX, &(struct lc_ending){0});
        if (pthread_create(&self->thread, NULL, lc_run, self) != 0) {
            st = err_set(err, STATUS_RESOURCE_EXHAUSTED, "cannot start a thread");
        } else {
            self->thread_started = true;
        }
    }
    if (st != STATUS_OK) {
        lc_close(self);
        return st;
    }
    *out_client = self;
    return STATUS_OK;
}

// --- Closing ---

// Cancels every call, so that its completions come.
static void lc_cancel_all(struct lc_client *self) {
    (void)pthread_mutex_lock(&self->mu);
    self->closing = true;
    while (self->starting > 0) {
        (void)pthread_cond_wait(&self->idle, &self->mu);
    }
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i]->stream != NULL) {
            (void)grpc_call_cancel(self->nodes[i]->stream->call, NULL);
        }
    }
    lc__sharing_cancel(self);
    for (struct lc_unary *unary = self->unaries; unary != NULL; unary = unary->next) {
        (void)grpc_call_cancel(unary->call, NULL);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

static void lc_end_all(struct lc_client *self) {
    for (uint32_t i = 0; i < self->request_count; i++) {
        struct lc_request *request = self->requests[i];
        if (request->state == LC_FREE) { continue; }
        bool handed = request->state == LC_SENT && request->handed;
        if (handed && lc__kind_commits(request->kind)) { request->maybe_applied = true; }
        (void)pthread_mutex_lock(&self->mu);
        lc__request_detach(request);
        (void)pthread_mutex_unlock(&self->mu);
        lc__request_end_status(request, STATUS_CANCELLED, "the client was closed");
    }
}

static void lc_free(struct lc_client *self) {
    lc__sharing_deinit(self);
    for (uint32_t i = 0; i < self->request_count; i++) {
        buf_deinit(&self->requests[i]->body);
        buf_deinit(&self->requests[i]->route);
        buf_deinit(&self->requests[i]->low);
        buf_deinit(&self->requests[i]->high);
        mem_free(self->requests[i]);
    }
    for (uint32_t i = 0; i < self->node_count; i++) {
        lc__node_destroy(self->nodes[i]);
    }
    lc__credentials_deinit(&self->credentials);
    grpc_completion_queue_destroy(self->cq);
    heap_deinit(&self->timers);
    buf_deinit(&self->message);
    shard_map_destroy(self->map);
    mem_free(self->requests);
    mem_free(self->keyspaces);
    lc__homes_free(self);
    mem_free(self->rows.items);
    (void)pthread_cond_destroy(&self->idle);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
    grpc_shutdown();
}

void lc_close(struct lc_client *self) {
    if (self == NULL) { return; }
    ASSERT(!lc__is_own_thread(self));
    lc_cancel_all(self);
    if (self->wake_call != NULL) { grpc_call_unref(self->wake_call); }
    grpc_completion_queue_shutdown(self->cq);
    if (self->thread_started) {
        (void)pthread_join(self->thread, NULL);
    } else {
        (void)grpc_completion_queue_next(self->cq, gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
    }
    ASSERT(self->unaries == NULL);
    lc_end_all(self);
    lc_free(self);
}

void lc_stats(struct lc_client *self, struct lc_stats *out) {
    (void)pthread_mutex_lock(&self->mu);
    *out = self->stats;
    out->in_flight = self->in_flight;
    out->nodes = self->node_count;
    (void)pthread_mutex_unlock(&self->mu);
}

// --- Starting requests ---

enum status lc__request_launch(struct lc_request *request, enum status encoded) {
    const enum status st = encoded == STATUS_OK ? lc__request_start(request) : encoded;
    if (st != STATUS_OK) { lc__request_drop(request); }
    return st;
}

enum status lc_read(struct lc_client *self, const struct lc_read *read,
                    const struct lc_call *call) {
    if (lc__read_bypasses(read->consistency)) { return STATUS_FAILED_PRECONDITION; }
    if (lc__read_has_unix_time(read) ||
        lc__home_rejects_token(self, read->keyspace, read->consistency, read->at_least)) {
        return STATUS_INVALID_ARGUMENT;
    }
    struct lc_request *request = lc__request_new(self, LC_KIND_READ, call);
    if (request == NULL) { return STATUS_OVERLOADED; }
    return lc__request_launch(request, lc__encode_read(request, read));
}

enum status lc_commit(struct lc_client *self, const struct lc_commit *commit,
                      const struct lc_call *call) {
    return lc_commit_noted(self, commit, NULL, call);
}

enum status lc_commit_noted(struct lc_client *self, const struct lc_commit *commit,
                            const char *note, const struct lc_call *call) {
    if (lc__bypasses()) { return STATUS_FAILED_PRECONDITION; }
    return lc__commit_start(self, commit, note, call);
}

enum status lc__commit_start(struct lc_client *self, const struct lc_commit *commit,
                             const char *note, const struct lc_call *call) {
    if (lc__commit_has_unix_time(commit) ||
        (commit->txn != NULL && lc__home_is_implicit(self, commit->keyspace))) {
        return STATUS_INVALID_ARGUMENT;
    }
    struct lc_request *request = lc__request_new(self, LC_KIND_COMMIT, call);
    if (request == NULL) { return STATUS_OVERLOADED; }
    return lc__request_launch(request, lc__encode_commit(request, commit, note));
}

enum status lc__ask(struct lc_client *self, const struct lc_question *question,
                    const struct lc_call *call) {
    struct lc_request *request = lc__request_new(self, LC_KIND_TXN_STATUS, call);
    if (request == NULL) { return STATUS_OVERLOADED; }
    enum status encoded =
        lc__encode_txn_status(request, question->keyspace, question->txn, question->key);
    if (encoded == STATUS_OK && question->settle) { encoded = lc__encode_settle(request); }
    return lc__request_launch(request, encoded);
}

enum status lc_txn_status(struct lc_client *self, uint32_t keyspace, const uint8_t *txn,
                          struct slice key, const struct lc_call *call) {
    if (lc__home_is_implicit(self, keyspace)) { return STATUS_INVALID_ARGUMENT; }
    return lc__ask(self, &(struct lc_question){keyspace, txn, key, .settle = false}, call);
}

enum status lc_txn_settle(struct lc_client *self, uint32_t keyspace, const uint8_t *txn,
                          struct slice key, const struct lc_call *call) {
    if (lc__home_is_implicit(self, keyspace)) { return STATUS_INVALID_ARGUMENT; }
    return lc__ask(self, &(struct lc_question){keyspace, txn, key, .settle = true}, call);
}

// --- Sessions ---

uint64_t lc_session_token(struct lc_client *self) {
    (void)pthread_mutex_lock(&self->mu);
    uint64_t token = self->session;
    (void)pthread_mutex_unlock(&self->mu);
    return token;
}

void lc_session_raise(struct lc_client *self, uint64_t token) {
    (void)pthread_mutex_lock(&self->mu);
    if (token > self->session) { self->session = token; }
    if (token != 0) { self->has_foreign_token = true; }
    (void)pthread_mutex_unlock(&self->mu);
}
