// SPDX-License-Identifier: Apache-2.0
// Applies the keyspace's rate limits to whole calls. A call is refused before its service sees it,
// and the service's own reads and retries are free.
#include "api/etcd/core/etcd.h"
#include "api/etcd/etcd_server_internal.h"
#include "dataplane/base/minmax.h"

// Calls that release something are free.
static bool is_free(const struct etcd_method *method) {
    return method->rule.access != PROTO_ACCESS_DATA || method->call == etcd_kv_compact ||
           method->call == etcd_lease_revoke || method->call == etcd_unlock ||
           method->call == etcd_election_resign;
}

// A page of a list counts all remaining keys, but pays only for those that it returns.
static uint64_t keys_of(const ProtobufCMessage *response) {
    uint64_t keys = 0;
    if (response->descriptor == &etcdpb__range_response__descriptor) {
        const Etcdpb__RangeResponse *range = (const void *)response;
        keys = range->n_kvs > 0 ? range->n_kvs : (uint64_t)range->count;
    } else if (response->descriptor == &etcdpb__delete_range_response__descriptor) {
        keys = (uint64_t)((const Etcdpb__DeleteRangeResponse *)(const void *)response)->deleted;
    } else if (response->descriptor == &etcdpb__txn_response__descriptor) {
        const Etcdpb__TxnResponse *txn = (const void *)response;
        for (size_t i = 0; i < txn->n_responses; i++) {
            const void *any = txn->responses[i]->response_range;  // a union of messages
            keys += any != NULL ? keys_of(any) : 0;
        }
    }
    return max_u64(keys, 1);
}

static void on_cancel(struct etcd_call *call) {
    struct etcd_job *self = etcd__job_of(call);
    gateway_rate_withdraw(&self->toll);
    etcd__job_end(self, &etcd_error_canceled);
}

static void on_decided(void *ctx, const struct router_result *refusal) {
    struct etcd_job *self = ctx;
    struct etcd *etcd = self->server->etcd;
    if (refusal != NULL || self->failure.status != STATUS_OK ||
        etcd->keyspace != self->toll.keyspace) {
        etcd__job_end(self, &etcd_error_too_many_requests);
    } else {
        self->method->call(etcd, &self->call);
    }
}

bool etcd__rate_takes(struct etcd_job *self) {
    const struct etcd *etcd = self->server->etcd;
    if (!gateway_rate_is_limited(etcd->config.gateway, etcd->keyspace) || is_free(self->method)) {
        return false;
    }
    const Etcdpb__TxnRequest *txn =
        self->method->call == etcd_kv_txn ? (void *)self->request : NULL;
    self->toll = (struct gateway_toll){.keyspace = etcd->keyspace,
                                       .cost = {1 + (txn != NULL ? txn->n_compare : 0),
                                                protobuf_c_message_get_packed_size(self->request)},
                                       .has_result = self->method->kind == ETCD_UNARY,
                                       .deadline_ns = self->call.deadline_ns,
                                       .decided = on_decided,
                                       .ctx = self};
    self->call.cancel = on_cancel;
    gateway_rate_enter(etcd->config.gateway, &self->toll);
    return true;
}

void etcd__rate_settle(const struct etcd_job *self, const ProtobufCMessage *response) {
    if (!self->toll.has_result) { return; }
    struct gateway_cost cost = {0};
    if (response != NULL) {
        cost.ops = keys_of(response) - 1;
        cost.size = protobuf_c_message_get_packed_size(response);
    }
    gateway_rate_settle(self->server->etcd->config.gateway, &self->toll, cost);
}
