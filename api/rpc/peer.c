// SPDX-License-Identifier: Apache-2.0
// The core keeps what the handshake has found in one context for all calls of a connection.
#include "api/rpc/peer.h"

#include "api/rpc/rpc_internal.h"
#include "dataplane/tls/tls_keeper.h"

#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>

#include <string.h>

static enum rpc_proof judge(const grpc_auth_context *context, const char *cluster,
                            struct tls_name *out_name) {
    grpc_auth_property_iterator it =
        grpc_auth_context_find_properties_by_name(context, GRPC_PEER_URI_PROPERTY_NAME);
    const grpc_auth_property *uri = grpc_auth_property_iterator_next(&it);
    if (uri == NULL) {
        it = grpc_auth_context_find_properties_by_name(context, GRPC_X509_PEM_CERT_PROPERTY_NAME);
        return grpc_auth_property_iterator_next(&it) == NULL ? RPC_ANONYMOUS : RPC_FOREIGN;
    }
    const bool is_ours = grpc_auth_property_iterator_next(&it) == NULL &&
                         tls_name_parse(slice_make(uri->value, uri->value_length), out_name) &&
                         strcmp(out_name->cluster, cluster) == 0;
    return is_ours ? RPC_NAMED : RPC_FOREIGN;
}

enum rpc_proof rpc_call_peer(const struct rpc_call *call, struct tls_name *out_name) {
    const struct tls_keeper *tls = call->server->config.tls;
    out_name->kind = TLS_NONE;
    if (tls == NULL) { return RPC_PLAIN; }
    grpc_auth_context *context = grpc_call_auth_context(call->call);
    if (context == NULL) { return RPC_ANONYMOUS; }
    const enum rpc_proof proof = judge(context, tls_keeper_name(tls)->cluster, out_name);
    grpc_auth_context_release(context);
    if (proof != RPC_NAMED) { *out_name = (struct tls_name){0}; }
    return proof;
}

// The core writes a URI: "ipv4:10.0.0.1:5000", "ipv6:%5B::1%5D:5000".
const char *rpc_call_remote(const struct rpc_call *call, char out[RPC_REMOTE_SIZE]) {
    char *uri = grpc_call_get_peer(call->call);
    const char *at = strchr(uri, ':') != NULL ? strchr(uri, ':') + 1 : uri;
    size_t size = 0;
    while (*at != '\0' && size + 1 < RPC_REMOTE_SIZE) {
        if (strncmp(at, "%5B", 3) == 0 || strncmp(at, "%5D", 3) == 0) {
            out[size++] = at[2] == 'B' ? '[' : ']';
            at += 3;
        } else {
            out[size++] = *at++;
        }
    }
    out[size] = '\0';
    gpr_free(uri);
    return out;
}
