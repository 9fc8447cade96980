// SPDX-License-Identifier: Apache-2.0
// peer.h - what the connection of a call proves of its client.
// Invariants: the name comes from a certificate that a CA of the node's set has signed.
// Ownership:  values.
// Thread:     any that holds a reference of the call.
// See:        api/rpc/README.md; tests/cluster/security/tls_test.py
#pragma once

#include "api/rpc/rpc.h"
#include "dataplane/tls/tls_name.h"

enum { RPC_REMOTE_SIZE = 64 };

enum rpc_proof {
    RPC_PLAIN,      // the server has no TLS
    RPC_ANONYMOUS,  // TLS, and the client showed no certificate
    RPC_FOREIGN,    // its certificate has no name of this cluster, or several names
    RPC_NAMED,      // *out_name is a node or a user of this cluster
};

// The names in a verified client certificate. Each is empty unless there is exactly one.
struct rpc_subject {
    struct slice uri;
    struct slice common_name;
};

// Returns RPC_NAMED or RPC_FOREIGN.
enum rpc_proof rpc_listener_identify(const struct rpc_listener *listener,
                                     const struct rpc_subject *subject, struct tls_name *out_name);
enum rpc_proof rpc_call_peer(const struct rpc_call *call, struct tls_name *out_name);
// Returns the client's certificate as PEM, valid as long as the call; empty if it has none.
struct slice rpc_call_certificate(const struct rpc_call *call);
// Writes the client's "host:port", and returns out.
const char *rpc_call_remote(const struct rpc_call *call, char out[RPC_REMOTE_SIZE]);
