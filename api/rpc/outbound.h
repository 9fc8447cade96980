// SPDX-License-Identifier: Apache-2.0
// outbound.h - a blocking connection to the gRPC server of another product.
// Invariants: it has at most one call, which sends one request. Nothing is retried here.
// Ownership:  arguments are borrowed. The caller frees responses with rpc_outbound_free.
// Thread:     one; calls block.
// See:        api/tools/etcd/etcd_source.c; tests/cluster/etcd/import_test.py
#pragma once

#include "dataplane/base/err.h"

#include <protobuf-c/protobuf-c.h>

enum { RPC_OUTBOUND_HEADERS_MAX = 2 };

struct rpc_outbound;

// It is left out if its value is NULL or not printable.
struct rpc_outbound_header {
    const char *name;  // static
    const char *value;
};

// PEM texts. Without a CA, the system's are used.
struct rpc_outbound_tls {
    const char *ca;
    const char *cert;
    const char *key;
};

struct rpc_outbound_call {
    const char *path;
    const ProtobufCMessage *request;
    const ProtobufCMessageDescriptor *response;
    struct rpc_outbound_header headers[RPC_OUTBOUND_HEADERS_MAX];
    uint32_t timeout_ms;  // 0 = a stream without a deadline
};

// `tls` is NULL for plaintext.
struct rpc_outbound *rpc_outbound_create(const char *address, const struct rpc_outbound_tls *tls);
// NULL is allowed.
void rpc_outbound_destroy(struct rpc_outbound *self);

// Cancels the previous call.
void rpc_outbound_start(struct rpc_outbound *self, const struct rpc_outbound_call *call);
// Waits for the next response, and sets *out to NULL if a stream is silent for a moment. An error
// ends the call. UNAVAILABLE: another attempt may succeed. SNAPSHOT_TOO_OLD: OUT_OF_RANGE.
NODISCARD enum status rpc_outbound_receive(struct rpc_outbound *self, void **out, struct err *err);
void rpc_outbound_free(void *response);
