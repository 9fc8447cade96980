// SPDX-License-Identifier: Apache-2.0
// json_tls.h - the certificates of the JSON port.
// Invariants: a client certificate names a user only if the gRPC port would accept it too.
// Ownership:  credentials are counted, so a reload does not disturb open connections.
// Thread:     the JSON thread.
// See:        tests/cluster/etcd/access_test.py
#pragma once

#include "api/rpc/nested.h"
#include "dataplane/tls/tls_keeper.h"

struct json_credentials;

// Makes a GnuTLS session use the keeper's current set, which *cache holds from then on. Returns a
// reference that must outlive the session's use, or NULL if GnuTLS rejects the set.
struct json_credentials *json_tls_attach(struct tls_keeper *keeper, struct json_credentials **cache,
                                         void *session);
// NULL is allowed.
void json_credentials_unref(struct json_credentials *self);
// After the handshake. Returns NULL and sets the proof, name and chain of `out`, or returns why the
// client's certificate is invalid.
const char *json_tls_identify(struct tls_keeper *keeper, const struct rpc_listener *listener,
                              void *session, struct rpc_bridge *out);
