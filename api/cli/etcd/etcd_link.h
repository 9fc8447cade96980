// SPDX-License-Identifier: Apache-2.0
// etcd_link.h - a gRPC connection to one member of an etcd cluster.
// Invariants: it has at most one call, which sends one request. Nothing is retried here.
// Ownership:  arguments are borrowed. Responses belong to the arena.
// Thread:     one; calls block.
// See:        api/cli/etcd/README.md
#pragma once

#include "dataplane/base/err.h"

#include <protobuf-c/protobuf-c.h>

struct etcd_link;

// PEM texts. Without a CA, the system's are used.
struct etcd_link_tls {
    const char *ca;
    const char *cert;
    const char *key;
};

struct etcd_link_call {
    const char *path;
    const ProtobufCMessage *request;
    const ProtobufCMessageDescriptor *response;
    const char *token;    // may be NULL
    uint32_t timeout_ms;  // 0 = a stream without a deadline
};

// `tls` is NULL for plaintext.
struct etcd_link *etcd_link_create(const char *address, const struct etcd_link_tls *tls);
// NULL is allowed.
void etcd_link_destroy(struct etcd_link *self);

// Cancels the previous call.
void etcd_link_start(struct etcd_link *self, const struct etcd_link_call *call);
// Waits for the next response, and sets *out to NULL if a stream is silent for a moment. An error
// ends the call. UNAVAILABLE: another attempt may succeed. SNAPSHOT_TOO_OLD: no such revision.
NODISCARD enum status etcd_link_receive(struct etcd_link *self, void **out, struct err *err);
