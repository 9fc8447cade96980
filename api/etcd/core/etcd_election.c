// SPDX-License-Identifier: Apache-2.0
// Unlock, Proclaim, Resign and Leader: each is one transaction of the KV service.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"

struct relay {
    struct etcd_call inner;  // first
    struct etcd_call *call;
    struct etcd_lock_txn txn;
    struct etcd_lock_name name;
};

static const struct etcd_error no_leader = {ETCD_CODE_UNKNOWN, "election: no leader"};
static const struct etcd_error not_leader = {ETCD_CODE_UNKNOWN, "election: not leader"};
static const struct etcd_error leader_missing = {ETCD_CODE_UNKNOWN,
                                                 "\"leader\" field must be provided"};

// Returns an error instead if there is nothing to respond with.
static const struct etcd_error *respond(struct relay *self, const Etcdpb__TxnResponse *result) {
    const Etcdpb__RequestOp__RequestCase kind = self->txn.op.request_case;
    if (kind == ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        const Etcdpb__RangeResponse *range = result->responses[0]->response_range;
        if (range->n_kvs == 0) { return &no_leader; }
        Etcdpb__LeaderResponse response = ETCDPB__LEADER_RESPONSE__INIT;
        response.header = result->header;
        response.kv = range->kvs[0];
        self->call->done(self->call, &response.base, NULL);
        return NULL;
    }
    if (kind == ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT && !result->succeeded) {
        return &not_leader;
    }
    Etcdpb__HeaderResponse response = ETCDPB__HEADER_RESPONSE__INIT;
    response.header = result->header;
    self->call->done(self->call, &response.base, NULL);
    return NULL;
}

static void on_done(struct etcd_call *inner, ProtobufCMessage *response,
                    const struct etcd_error *error) {
    struct relay *self = (struct relay *)inner;
    if (error == NULL) { error = respond(self, (Etcdpb__TxnResponse *)response); }
    if (error != NULL) {
        const struct etcd_error reported = etcd__lock_error(error);
        self->call->done(self->call, NULL, &reported);
    }
    etcd__lock_name_deinit(&self->name);
    mem_free(self);
}

static void cancel(struct etcd_call *call) {
    struct relay *self = call->state;
    self->inner.cancel(&self->inner);
}

static struct relay *relay_create(struct etcd_call *call) {
    struct relay *self = mem_alloc(sizeof(*self));
    self->inner = (struct etcd_call){call->caller, &self->txn.request.base, call->deadline_ns,
                                     .done = on_done};
    self->call = call;
    call->state = self;
    call->cancel = cancel;
    return self;
}

void etcd_unlock(struct etcd *self, struct etcd_call *call) {
    struct relay *relay = relay_create(call);
    etcd__lock_txn_delete(&relay->txn, ((const Etcdpb__UnlockRequest *)call->request)->key);
    etcd_kv_txn(self, &relay->inner);
}

// Puts the value, or deletes the key if there is none.
static void write_as(struct etcd *etcd, struct etcd_call *call, const Etcdpb__LeaderKey *leader,
                     const ProtobufCBinaryData *value) {
    if (leader == NULL) {
        call->done(call, NULL, &leader_missing);
        return;
    }
    struct relay *relay = relay_create(call);
    if (value != NULL) {
        etcd__lock_txn_put(&relay->txn, leader->key, *value, leader->lease);
        // A leader without a lease would stay forever.
        relay->txn.put.ignore_lease = leader->lease == 0;
    } else {
        etcd__lock_txn_delete(&relay->txn, leader->key);
    }
    etcd__lock_txn_require(&relay->txn, leader->key, ETCDPB__COMPARE__COMPARE_TARGET__CREATE,
                           leader->rev);
    etcd_kv_txn(etcd, &relay->inner);
}

void etcd_election_proclaim(struct etcd *self, struct etcd_call *call) {
    const Etcdpb__ProclaimRequest *request = (const Etcdpb__ProclaimRequest *)call->request;
    write_as(self, call, request->leader, &request->value);
}

void etcd_election_resign(struct etcd *self, struct etcd_call *call) {
    write_as(self, call, ((const Etcdpb__ResignRequest *)call->request)->leader, NULL);
}

void etcd_election_leader(struct etcd *self, struct etcd_call *call) {
    const Etcdpb__LeaderRequest *request = (const Etcdpb__LeaderRequest *)call->request;
    struct relay *relay = relay_create(call);
    const struct etcd_error *error =
        etcd__lock_name_init(&relay->name, call->caller.keyspace, request->name);
    if (error != NULL) {
        on_done(&relay->inner, NULL, error);
        return;
    }
    etcd__lock_txn_holder(&relay->txn, &relay->name);
    etcd_kv_txn(self, &relay->inner);
}
