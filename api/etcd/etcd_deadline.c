// SPDX-License-Identifier: Apache-2.0
// Many clients set no deadline, and rely on the server's timeout to leave a node without a quorum.
// Calls on single keys get etcd's. Calls whose work grows with the data get longer.
#include "api/etcd/etcd_server_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"

enum { KEY_TIMEOUT_S = 7, RANGE_TIMEOUT_S = 60, RANGE_TIMEOUT_S_MAX = 600 };

static bool has_range(Etcdpb__RequestOp *const *ops, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Etcdpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_TXN ||
            (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE &&
             op->request_range->range_end.len > 0) ||
            (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE &&
             op->request_delete_range->range_end.len > 0)) {
            return true;
        }
    }
    return false;
}

static bool txn_has_range(const Etcdpb__TxnRequest *txn) {
    for (size_t i = 0; i < txn->n_compare; i++) {
        if (txn->compare[i]->range_end.len > 0) { return true; }
    }
    return has_range(txn->success, txn->n_success) || has_range(txn->failure, txn->n_failure);
}

static bool may_visit_many_keys(const struct etcd_method *method, const void *request) {
    const ProtobufCMessageDescriptor *type = method->request;
    if (type == &etcdpb__range_request__descriptor) {
        return ((const Etcdpb__RangeRequest *)request)->range_end.len > 0;
    }
    if (type == &etcdpb__delete_range_request__descriptor) {
        return ((const Etcdpb__DeleteRangeRequest *)request)->range_end.len > 0;
    }
    if (type == &etcdpb__lease_time_to_live_request__descriptor) {
        return ((const Etcdpb__LeaseTimeToLiveRequest *)request)->keys;
    }
    if (type == &etcdpb__txn_request__descriptor) { return txn_has_range(request); }
    return type == &etcdpb__lease_revoke_request__descriptor ||
           method->response == &etcdpb__lease_leases_response__descriptor;
}

uint64_t etcd__deadline_ns(const struct etcd_job *job, uint64_t asked_ns) {
    if (job->method->kind >= ETCD_WAIT) { return asked_ns; }
    uint64_t timeout_s = KEY_TIMEOUT_S;
    if (may_visit_many_keys(job->method, job->request)) {
        timeout_s = asked_ns == UINT64_MAX ? RANGE_TIMEOUT_S : RANGE_TIMEOUT_S_MAX;
    }
    return min_u64(asked_ns, loop_monotonic_ns() + timeout_s * UINT64_C(1000000000));
}
