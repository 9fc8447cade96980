// SPDX-License-Identifier: Apache-2.0
// Locks and elections are ordinary keys, so these services are clients of the KV service.
#include "api/etcd/core/etcd_internal.h"

#include <string.h>

static struct bytes *bound(uint32_t keyspace, ProtobufCBinaryData name, uint8_t last) {
    struct bytes *key = bytes_create(SHARD_KEYSPACE_PREFIX_SIZE + name.len + 1);
    key->data[shard_full_key(keyspace, etcd_slice(name), key->data).size] = last;
    return key;
}

const struct etcd_error *etcd__lock_name_init(struct etcd_lock_name *self, uint32_t keyspace,
                                              ProtobufCBinaryData name) {
    *self = (struct etcd_lock_name){0};
    if (name.len >= ETCD_KEY_SIZE_MAX) { return &etcd_error_key_too_long; }
    self->start = bound(keyspace, name, '/');
    self->end = bound(keyspace, name, '/' + 1);
    return command_key_is_reserved(bytes_slice(self->start)) ? &etcd_error_key_reserved : NULL;
}

void etcd__lock_name_deinit(struct etcd_lock_name *self) {
    bytes_unref(self->start);
    bytes_unref(self->end);
}

Etcdpb__RangeRequest etcd__lock_holder_request(const struct etcd_lock_name *name) {
    Etcdpb__RangeRequest range = ETCDPB__RANGE_REQUEST__INIT;
    range.key = etcd_binary(shard_user_key(bytes_slice(name->start)));
    range.range_end = etcd_binary(shard_user_key(bytes_slice(name->end)));
    range.sort_target = ETCDPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    range.sort_order = ETCDPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    range.limit = 1;
    return range;
}

static void begin(struct etcd_lock_txn *self, Etcdpb__RequestOp__RequestCase kind) {
    etcdpb__txn_request__init(&self->request);
    etcdpb__request_op__init(&self->op);
    self->op.request_case = kind;
    self->ops[0] = &self->op;
    self->request.success = self->ops;
    self->request.n_success = 1;
}

void etcd__lock_txn_put(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                        ProtobufCBinaryData value, int64_t lease) {
    begin(self, ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT);
    self->op.request_put = &self->put;
    etcdpb__put_request__init(&self->put);
    self->put.key = key;
    self->put.value = value;
    self->put.lease = lease;
}

void etcd__lock_txn_delete(struct etcd_lock_txn *self, ProtobufCBinaryData key) {
    begin(self, ETCDPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE);
    self->op.request_delete_range = &self->deletion;
    etcdpb__delete_range_request__init(&self->deletion);
    self->deletion.key = key;
}

void etcd__lock_txn_holder(struct etcd_lock_txn *self, const struct etcd_lock_name *name) {
    begin(self, ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE);
    self->op.request_range = &self->range;
    self->range = etcd__lock_holder_request(name);
}

void etcd__lock_txn_get(struct etcd_lock_txn *self, ProtobufCBinaryData key) {
    etcdpb__range_request__init(&self->get);
    self->get.key = key;
    self->get.keys_only = true;
    etcdpb__request_op__init(&self->get_op);
    self->get_op.request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    self->get_op.request_range = &self->get;
    self->ops[1] = &self->get_op;
    self->request.n_success = 2;
}

void etcd__lock_txn_require(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                            Etcdpb__Compare__CompareTarget target, int64_t revision) {
    etcdpb__compare__init(&self->compare);
    self->compare.key = key;
    self->compare.target = target;
    if (target == ETCDPB__COMPARE__COMPARE_TARGET__CREATE) {
        self->compare.target_union_case = ETCDPB__COMPARE__TARGET_UNION_CREATE_REVISION;
        self->compare.create_revision = revision;
    } else {
        self->compare.target_union_case = ETCDPB__COMPARE__TARGET_UNION_MOD_REVISION;
        self->compare.mod_revision = revision;
    }
    self->compares[0] = &self->compare;
    self->request.compare = self->compares;
    self->request.n_compare = 1;
}

// etcd drops the code of every error here. Lightcone keeps those that tell a client to retry.
struct etcd_error etcd__lock_error(const struct etcd_error *error) {
    const bool keeps_code = etcd__is_transient(error) || error->code == ETCD_CODE_CANCELLED;
    return (struct etcd_error){keeps_code ? error->code : ETCD_CODE_UNKNOWN, error->text};
}

bool etcd__is_transient(const struct etcd_error *error) {
    return error->code == ETCD_CODE_UNAVAILABLE ||
           strcmp(error->text, etcd_error_too_many_requests.text) == 0;
}
