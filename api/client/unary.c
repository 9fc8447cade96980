// SPDX-License-Identifier: Apache-2.0
// One gRPC call an attempt (LC_UNARY), and the looks at the shard map, which are calls of the same
// kind in both modes. All six operations go in one batch: one completion a call.
#include "api/client/client_internal.h"
#include "api/client/failover.h"
#include "api/client/link.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"

#include <grpc/slice.h>

static const uint64_t LC_MAP_TIMEOUT_NS = UINT64_C(2000000000);
static const uint64_t LC_HEALTH_TIMEOUT_NS = UINT64_C(30000000000);

static struct lc_unary *lc_unary_make(struct lc_node *node, enum lc_route route,
                                      enum lc_event event, uint64_t deadline_ns) {
    struct lc_client *self = node->client;
    struct lc_unary *unary = mem_alloc(sizeof(*unary));
    unary->client = self;
    unary->node = node;
    unary->tag = (struct lc_tag){.event = event, .owner = unary};
    unary->call = lc__link_route(node->link, route, self->cq, deadline_ns, &unary->ending);
    DL_PREPEND2(self->unaries, unary, previous, next);
    return unary;
}

static void lc_unary_free(struct lc_unary *unary) {
    struct lc_client *self = unary->client;
    (void)pthread_mutex_lock(&self->mu);
    DL_DELETE2(self->unaries, unary, previous, next);
    (void)pthread_mutex_unlock(&self->mu);
    grpc_byte_buffer_destroy(unary->out);
    if (unary->in != NULL) { grpc_byte_buffer_destroy(unary->in); }
    lc__ending_clear(&unary->ending);
    grpc_call_unref(unary->call);
    mem_free(unary);
}

// Releases the mutex while the call starts.
static void lc_unary_start(struct lc_client *self, struct lc_unary *unary) {
    const grpc_op *ops = LC_UNARY_OPS(unary);
    (void)pthread_mutex_unlock(&self->mu);
    lc__start_batch(unary->call, ops, LC_UNARY_OP_COUNT, &unary->tag);
    lc__started(self);
    (void)pthread_mutex_lock(&self->mu);
}

void lc__unary_send(struct lc_node *node, struct lc_request *request, uint64_t now_ns) {
    static const enum lc_route routes[LC_KIND_COUNT] = {
        [LC_KIND_READ] = LC_ROUTE_READ,
        [LC_KIND_COMMIT] = LC_ROUTE_COMMIT,
        [LC_KIND_TXN_STATUS] = LC_ROUTE_TXN_STATUS,
        [LC_KIND_DOC_GET] = LC_ROUTE_DOC_GET,
        [LC_KIND_DOC_WRITE] = LC_ROUTE_DOC_WRITE,
        [LC_KIND_DOC_FIND] = LC_ROUTE_DOC_FIND,
        [LC_KIND_INDEX_LIST] = LC_ROUTE_INDEX_LIST,
        [LC_KIND_INDEX_CHANGE] = LC_ROUTE_INDEX_CHANGE,
        [LC_KIND_INDEX_VERIFY] = LC_ROUTE_INDEX_VERIFY,
    };
    struct lc_client *self = node->client;
    if (!lc__may_start(self)) { return; }  // lc_close ends it
    uint64_t left_ns = request->deadline_ns > now_ns ? request->deadline_ns - now_ns : 1;
    struct lc_unary *unary =
        lc_unary_make(node, routes[request->kind], LC_EVENT_UNARY, now_ns + left_ns - left_ns / 8);
    unary->slot = request->slot;
    unary->generation = request->generation;
    unary->out = lc__byte_buffer(buf_slice(&request->body));
    request->unary = unary;
    request->handed = true;
    lc_unary_start(self, unary);
}

static void lc_unary_failed(struct lc_unary *unary, struct lc_request *request) {
    struct lc_client *self = unary->client;
    struct lc_error error;
    struct err cause = {0};
    lc__error_explained(self, &unary->ending, &error, &cause);
    // "OK" without a message is no answer.
    if (error.status == STATUS_OK) { error.status = STATUS_UNAVAILABLE; }
    // Without a detail the status is not the node's word: a commit may have arrived.
    bool told = lc__was_told(&unary->ending) || error.too_large;
    if (!told && lc__kind_commits(request->kind)) { request->maybe_applied = true; }
    (void)pthread_mutex_lock(&self->mu);
    if (!told && request->node != NULL) { lc__node_failed(request->node, lc__now_ns()); }
    bool over = lc__attempt_ended(request, &error);
    (void)pthread_mutex_unlock(&self->mu);
    if (!over) { return; }
    struct lc_result result = lc__result_of(&error);
    if (request->maybe_applied) { result.status = STATUS_UNKNOWN_OUTCOME; }
    lc__request_end(request, &result);
}

static void lc_unary_answered(struct lc_unary *unary, struct lc_request *request) {
    struct lc_client *self = unary->client;
    struct lc_result result = {.outcome = LC_COMMITTED, .status = STATUS_OK};
    grpc_slice flat = lc__flat(unary->in);
    enum status st = lc__decode_response(&self->rows, request->kind, lc__slice(&flat), &result);
    (void)pthread_mutex_lock(&self->mu);
    if (request->node != NULL) { request->node->failures = 0; }
    lc__note_result(self, &result);
    lc__request_detach(request);
    (void)pthread_mutex_unlock(&self->mu);
    if (st == STATUS_OK) {
        lc__request_end(request, &result);
    } else {
        request->maybe_applied = true;
        lc__request_end_status(request, st, "cannot decode the response");
    }
    grpc_slice_unref(flat);
}

// An error of the node's own, such as OVERLOADED, also shows that it runs.
static bool lc_node_answered(const struct lc_unary *unary) {
    return unary->ending.code == GRPC_STATUS_OK || lc__was_told(&unary->ending);
}

void lc__on_unary(struct lc_unary *unary) {
    struct lc_client *self = unary->client;
    lc__epoch_learn(&unary->ending);
    (void)pthread_mutex_lock(&self->mu);
    if (lc_node_answered(unary)) { lc__failover_answered(unary->node); }
    struct lc_request *request = lc__request_of(self, unary->slot, unary->generation);
    (void)pthread_mutex_unlock(&self->mu);
    // No request: its deadline passed before.
    if (request != NULL && unary->ending.code == GRPC_STATUS_OK && unary->in != NULL) {
        lc_unary_answered(unary, request);
    } else if (request != NULL) {
        lc_unary_failed(unary, request);
    }
    lc_unary_free(unary);
}

// --- Liveness probes ---

void lc__health_ask(struct lc_node *node, uint64_t now_ns) {
    struct lc_client *self = node->client;
    if (node->probed_ns != 0 || !lc__may_start(self)) { return; }
    struct lc_unary *unary =
        lc_unary_make(node, LC_ROUTE_HEALTH, LC_EVENT_HEALTH, now_ns + LC_HEALTH_TIMEOUT_NS);
    unary->out = lc__byte_buffer(SLICE_EMPTY);
    node->probed_ns = now_ns;
    lc_unary_start(self, unary);
}

void lc__on_health(struct lc_unary *unary) {
    struct lc_node *node = unary->node;
    (void)pthread_mutex_lock(&node->client->mu);
    const uint64_t now_ns = lc__now_ns();
    const uint64_t took_ms = (now_ns - node->probed_ns) / 1000000;
    node->probed_ns = 0;
    if (lc_node_answered(unary)) {
        lc__failover_answered(node);
        lc__standby_checked(node, lc__is_serving(unary->in));
        if (!lc__liveness_measured(&node->liveness, took_ms)) { lc__health_ask(node, now_ns); }
    } else {
        lc__liveness_probe_failed(&node->liveness);
        (void)lc__link_state(node->link, false);  // forgets the health of a lost connection
    }
    (void)pthread_mutex_unlock(&node->client->mu);
    lc_unary_free(unary);
}

// --- The map ---

void lc__map_ask(struct lc_client *self, uint64_t now_ns) {
    if (self->map_asked || self->node_count == 0 || !lc__may_start(self)) { return; }
    struct lc_node *node = NULL;
    for (uint32_t i = 0; i < self->node_count; i++) {
        node = self->nodes[self->map_rotor++ % self->node_count];
        if (lc__node_is_usable(node, now_ns) && (node->named || !self->via_gateway)) { break; }
    }
    struct lc_unary *unary =
        lc_unary_make(node, LC_ROUTE_MAP, LC_EVENT_MAP, now_ns + LC_MAP_TIMEOUT_NS);
    unary->out = lc__byte_buffer(SLICE_EMPTY);
    self->map_asked = true;
    self->map_wanted = false;
    self->map_at_ns = now_ns;
    lc_unary_start(self, unary);
}

void lc__on_map(struct lc_unary *unary) {
    struct lc_client *self = unary->client;
    (void)pthread_mutex_lock(&self->mu);
    self->map_asked = false;
    bool taken = false;
    if (unary->ending.code == GRPC_STATUS_OK && unary->in != NULL) {
        grpc_slice flat = lc__flat(unary->in);
        taken = lc__map_take(self, lc__slice(&flat)) == STATUS_OK;
        grpc_slice_unref(flat);
    }
    if (!taken) { self->map_wanted = true; }
    (void)pthread_mutex_unlock(&self->mu);
    lc_unary_free(unary);
}
