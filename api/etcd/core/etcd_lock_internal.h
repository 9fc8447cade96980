// SPDX-License-Identifier: Apache-2.0
// etcd_lock_internal.h - the KV requests behind locks and elections.
// Invariants: a name is checked before its bounds are used.
// Ownership:  requests point into themselves and into the given keys, so they must not move.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_lease_internal.h"

#define ETCD_RETRY_NS (250 * ETCD_MS)

enum { ETCD_LOCK_SUFFIX_SIZE_MAX = 18 };  // a slash, a sign and 16 digits

// The full keys that bound the contenders for a name.
struct etcd_lock_name {
    struct bytes *start;
    struct bytes *end;
};

// Returns NULL, or why the name cannot be used. Deinit it either way.
const struct etcd_error *etcd__lock_name_init(struct etcd_lock_name *self, uint32_t keyspace,
                                              ProtobufCBinaryData name);
void etcd__lock_name_deinit(struct etcd_lock_name *self);
// Returns a request for the oldest contender.
Etcdpb__RangeRequest etcd__lock_holder_request(const struct etcd_lock_name *name);

// A transaction with one operation, and perhaps a get.
struct etcd_lock_txn {
    Etcdpb__TxnRequest request;
    Etcdpb__Compare compare;
    Etcdpb__Compare *compares[1];
    Etcdpb__RequestOp op;
    Etcdpb__RequestOp *ops[2];
    Etcdpb__RequestOp get_op;
    Etcdpb__RangeRequest get;
    union {
        Etcdpb__RangeRequest range;
        Etcdpb__PutRequest put;
        Etcdpb__DeleteRangeRequest deletion;
    };
};

// Each of these starts a new transaction.
void etcd__lock_txn_put(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                        ProtobufCBinaryData value, int64_t lease);
void etcd__lock_txn_delete(struct etcd_lock_txn *self, ProtobufCBinaryData key);
void etcd__lock_txn_holder(struct etcd_lock_txn *self, const struct etcd_lock_name *name);
// Makes it also return the key, without its value.
void etcd__lock_txn_get(struct etcd_lock_txn *self, ProtobufCBinaryData key);
// Makes it depend on the key's CREATE or MOD revision.
void etcd__lock_txn_require(struct etcd_lock_txn *self, ProtobufCBinaryData key,
                            Etcdpb__Compare__CompareTarget target, int64_t revision);

// Returns the error as these services report it.
struct etcd_error etcd__lock_error(const struct etcd_error *error);
bool etcd__is_transient(const struct etcd_error *error);
