// SPDX-License-Identifier: Apache-2.0
// An address can come to mean another cluster at any time, even on an open connection to a proxy.
// So each call names its cluster, and the check is made here, where all calls pass. The refusal is
// UNAVAILABLE because another of the client's addresses may still be right.
#include "api/proto/lightcone.fields.h"
#include "api/rpc/admission.h"
#include "api/rpc/rpc_internal.h"
#include "api/rpc/setup.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/obs/metrics.h"

#include <stdio.h>
#include <string.h>

#define CLUSTER_KEY "lightcone-cluster"

enum { HEX_SIZE = 2 * RPC_CLUSTER_ID_SIZE, HELLO_SIZE_MAX = 64 + RPC_REGION_SIZE };

// Returns NULL until the node has joined a cluster.
static const struct rpc_cluster *cluster_of(const struct rpc_server *server) {
    const struct rpc_cluster *cluster = &server->cluster;
    return atomic_load_explicit(&cluster->is_set, memory_order_acquire) ? cluster : NULL;
}

void rpc_cluster_set(struct rpc_server *server, const uint8_t id[RPC_CLUSTER_ID_SIZE],
                     uint32_t node) {
    struct rpc_cluster *self = &server->cluster;
    ASSERT(node != 0);
    if (cluster_of(server) != NULL) {
        ASSERT(memcmp(self->id, id, sizeof(self->id)) == 0);
        ASSERT(self->node == node);
        return;
    }
    memcpy(self->id, id, sizeof(self->id));
    (void)hex_format(id, sizeof(self->id), self->hex);
    self->node = node;
    atomic_store_explicit(&self->is_set, true, memory_order_release);
}

// --- The check ---

static struct metric *refusals(void) {
    return metric_of(METRIC_rpc_refused_total, "wrong_cluster", NULL);
}

void rpc__count_wrong_cluster(void) {
    metric_add(refusals(), 1);
}

bool rpc__is_hex(struct slice text, size_t size) {
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) { return false; }
    }
    return text.size == size;
}

static void explain(const struct rpc_cluster *own, struct slice wanted, struct err *err) {
    if (own == NULL) {
        (void)err_set(err, STATUS_UNAVAILABLE,
                      "this node has not joined a cluster, but the client uses cluster %.*s; check "
                      "the address, or restart the client if the cluster was replaced",
                      (int)wanted.size, (const char *)wanted.data);
        return;
    }
    (void)err_set(err, STATUS_UNAVAILABLE,
                  "this node belongs to cluster %s, but the client uses cluster %.*s; check the "
                  "address and advertise.rpc, or restart the client if the cluster was replaced",
                  own->hex, (int)wanted.size, (const char *)wanted.data);
}

bool rpc__cluster_refuses(const struct rpc_call *call, struct err *err, struct rpc_error *out) {
    if (rpc_call_metadata_count(call, SLICE_LITERAL(CLUSTER_KEY)) == 0) { return false; }
    const struct slice wanted = rpc_call_metadata(call, SLICE_LITERAL(CLUSTER_KEY));
    const struct rpc_cluster *own = cluster_of(call->server);
    if (own != NULL && slice_equal(wanted, slice_make(own->hex, HEX_SIZE))) { return false; }
    rpc__count_wrong_cluster();
    if (!rpc__is_hex(wanted, HEX_SIZE)) {
        *out = (struct rpc_error){
            STATUS_INVALID_ARGUMENT, CLUSTER_KEY,
            .message = SLICE_LITERAL("send the metadata " CLUSTER_KEY " at most once, as the 32 "
                                     "lowercase hex digits of the cluster ID from Data.Hello")};
        return true;
    }
    explain(own, wanted, err);
    *out = (struct rpc_error){err->status, .message = slice_from_string(err->message),
                              .reason = PROTO_REASON_WRONG_CLUSTER};
    return true;
}

// --- Data.Hello ---

static void on_hello(void *ctx, struct rpc_call *call, struct slice request) {
    struct rpc_server *server = ctx;
    const struct rpc_cluster *own = cluster_of(server);
    struct buf response;
    struct proto_writer w;
    (void)request;
    buf_init(&response, HELLO_SIZE_MAX);
    proto_writer_init(&w, &response);
    if (own != NULL) {
        proto_put_bytes(&w, PB_HELLO_RESPONSE_CLUSTER_ID, slice_make(own->id, sizeof(own->id)));
        proto_put_uint(&w, PB_HELLO_RESPONSE_NODE, own->node);
        proto_put_uint(&w, PB_HELLO_RESPONSE_SERVING,
                       rpc_health_is_serving(server, RPC_DATA_SERVICE));
        proto_put_bytes(&w, PB_HELLO_RESPONSE_REGION, slice_from_string(own->region));
    }
    ASSERT(w.status == STATUS_OK);
    rpc_reply(call, buf_slice(&response));
    buf_deinit(&response);
}

// It shares the pool of the health checks, so that a node that is full of calls still answers.
void rpc_hello_register(struct rpc_server *server, const char *region) {
    static const struct rpc_handler handler = {.start = on_hello};
    const struct rpc_method method = {"/" RPC_DATA_SERVICE "/Hello", RPC_UNARY, .handler = &handler,
                                      .ctx = server};
    (void)snprintf(server->cluster.region, sizeof(server->cluster.region), "%s", region);
    rpc__register_in(server, &method, RPC_POOL_HEALTH_CHECKS);
    (void)refusals();
}
