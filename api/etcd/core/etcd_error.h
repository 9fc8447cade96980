// SPDX-License-Identifier: Apache-2.0
// etcd_error.h - the errors of the etcd API.
// Invariants: texts that begin with "etcdserver:" are part of the protocol. Clients compare them.
// Ownership:  constants.
// Thread:     any.
// See:        txn/etcd/README.md
#pragma once

#include "txn/etcd/etcd_call.h"

// gRPC status codes.
enum {
    ETCD_CODE_CANCELLED = 1,
    ETCD_CODE_UNKNOWN = 2,
    ETCD_CODE_INVALID_ARGUMENT = 3,
    ETCD_CODE_DEADLINE_EXCEEDED = 4,
    ETCD_CODE_NOT_FOUND = 5,
    ETCD_CODE_PERMISSION_DENIED = 7,
    ETCD_CODE_RESOURCE_EXHAUSTED = 8,
    ETCD_CODE_FAILED_PRECONDITION = 9,
    ETCD_CODE_OUT_OF_RANGE = 11,
    ETCD_CODE_UNIMPLEMENTED = 12,
    ETCD_CODE_INTERNAL = 13,
    ETCD_CODE_UNAVAILABLE = 14,
    ETCD_CODE_UNAUTHENTICATED = 16,
};

// X(name, code, text) defines the constant etcd_error_<name>.
#define ETCD_ERROR_LIST(X)                                                                       \
    X(empty_key, INVALID_ARGUMENT, "etcdserver: key is not provided")                            \
    X(key_not_found, INVALID_ARGUMENT, "etcdserver: key not found")                              \
    X(value_provided, INVALID_ARGUMENT, "etcdserver: value is provided")                         \
    X(lease_provided, INVALID_ARGUMENT, "etcdserver: lease is provided")                         \
    X(too_many_ops, INVALID_ARGUMENT, "etcdserver: too many operations in txn request")          \
    X(duplicate_key, INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")         \
    X(invalid_sort, INVALID_ARGUMENT, "etcdserver: invalid sort option")                         \
    X(too_large, INVALID_ARGUMENT, "etcdserver: request is too large")                           \
    X(compacted, OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")         \
    X(future_revision, OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision") \
    X(no_space, RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")                 \
    X(too_many_requests, RESOURCE_EXHAUSTED, "etcdserver: too many requests")                    \
    X(lease_not_found, NOT_FOUND, "etcdserver: requested lease not found")                       \
    X(lease_exists, FAILED_PRECONDITION, "etcdserver: lease already exists")                     \
    X(lease_ttl_too_large, OUT_OF_RANGE, "etcdserver: too large lease TTL")                      \
    X(permission_denied, PERMISSION_DENIED, "etcdserver: permission denied")                     \
    X(user_empty, INVALID_ARGUMENT, "etcdserver: user name is empty")                            \
    X(auth_failed, INVALID_ARGUMENT,                                                             \
      "etcdserver: authentication failed, invalid user ID or password")                          \
    X(auth_not_enabled, FAILED_PRECONDITION, "etcdserver: authentication is not enabled")        \
    X(invalid_token, UNAUTHENTICATED, "etcdserver: invalid auth token")                          \
    X(no_leader, UNAVAILABLE, "etcdserver: no leader")                                           \
    X(stopped, UNAVAILABLE, "etcdserver: server stopped")                                        \
    X(timeout, UNAVAILABLE, "etcdserver: request timed out")                                     \
    X(canceled, CANCELLED, "context canceled")                                                   \
    X(key_too_long, INVALID_ARGUMENT, "lightcone: a key can have at most 4000 bytes")            \
    X(key_reserved, INVALID_ARGUMENT, "lightcone: keys that begin with \\xff\\xff are reserved")

#define ETCD_ERROR_DECLARE(name, code, text) extern const struct etcd_error etcd_error_##name;
ETCD_ERROR_LIST(ETCD_ERROR_DECLARE)
#undef ETCD_ERROR_DECLARE

// Translates a failure. Where etcd has no such error, the text is `detail`, unless that is NULL.
struct etcd_error etcd_error_of(enum status st, const char *detail);
