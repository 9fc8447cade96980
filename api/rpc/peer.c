// SPDX-License-Identifier: Apache-2.0
// The core keeps what the handshake has found in one context for all calls of a connection.
#include "api/rpc/admission.h"
#include "api/rpc/rpc_internal.h"
#include "dataplane/tls/tls_keeper.h"

#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>
#include <openssl/err.h>
#include <openssl/x509.h>

#include <string.h>

enum rpc_proof rpc_listener_identify(const struct rpc_listener *listener,
                                     const struct rpc_subject *subject, struct tls_name *out_name) {
    const char *cluster = tls_keeper_name(listener->server->config.tls)->cluster;
    if (subject->uri.size > 0 && tls_name_parse(subject->uri, out_name)) {
        return strcmp(out_name->cluster, cluster) == 0 ? RPC_NAMED : RPC_FOREIGN;
    }
    const struct slice user = subject->common_name;
    if (!listener->config.uses_common_names || user.size == 0 || !tls_word_is_valid(user)) {
        return RPC_FOREIGN;
    }
    *out_name = (struct tls_name){.kind = TLS_USER};
    memcpy(out_name->cluster, cluster, sizeof(out_name->cluster));
    memcpy(out_name->name, user.data, user.size);
    return RPC_NAMED;
}

static struct slice only_value(const grpc_auth_context *context, const char *name) {
    grpc_auth_property_iterator it = grpc_auth_context_find_properties_by_name(context, name);
    const grpc_auth_property *first = grpc_auth_property_iterator_next(&it);
    if (first == NULL || grpc_auth_property_iterator_next(&it) != NULL) { return SLICE_EMPTY; }
    return slice_make(first->value, first->value_length);
}

static enum rpc_proof authenticate(const grpc_auth_context *context,
                                   const struct rpc_listener *listener, struct tls_name *out_name) {
    struct rpc_subject subject = {.uri = only_value(context, GRPC_PEER_URI_PROPERTY_NAME)};
    if (subject.uri.size == 0 && only_value(context, GRPC_X509_PEM_CERT_PROPERTY_NAME).size == 0) {
        return RPC_ANONYMOUS;
    }
    if (listener->config.uses_common_names) {
        subject.common_name = only_value(context, GRPC_X509_CN_PROPERTY_NAME);
    }
    return rpc_listener_identify(listener, &subject, out_name);
}

enum rpc_proof rpc_call_peer(const struct rpc_call *call, struct tls_name *out_name) {
    const struct rpc_listener *listener = call->slot->method.listener;
    out_name->kind = TLS_NONE;
    if (listener->config.tls == NULL) { return RPC_PLAIN; }
    if (call->bridge != NULL) {
        *out_name = call->bridge->name;
        return call->bridge->proof;
    }
    grpc_auth_context *context = grpc_call_auth_context(call->call);
    if (context == NULL) { return RPC_ANONYMOUS; }
    const enum rpc_proof proof = authenticate(context, listener, out_name);
    grpc_auth_context_release(context);
    if (proof != RPC_NAMED) { *out_name = (struct tls_name){0}; }
    return proof;
}

// The call holds its own reference to the context.
struct slice rpc_call_certificate(const struct rpc_call *call) {
    if (call->bridge != NULL) { return bytes_slice(call->bridge->chain); }
    grpc_auth_context *context = grpc_call_auth_context(call->call);
    if (context == NULL) { return SLICE_EMPTY; }
    const struct slice pem = only_value(context, GRPC_X509_PEM_CERT_PROPERTY_NAME);
    grpc_auth_context_release(context);
    return pem;
}

static void write_pem(BIO *out, struct slice pem) {
    if (pem.size > 0) { (void)BIO_write(out, pem.data, (int)pem.size); }
}

bool rpc__peer_is_valid(const struct rpc_call *call) {
    BIO *pem = BIO_new(BIO_s_mem());
    if (call->bridge != NULL) {
        write_pem(pem, bytes_slice(call->bridge->chain));
    } else {
        grpc_auth_context *context = grpc_call_auth_context(call->call);
        write_pem(pem, only_value(context, GRPC_X509_PEM_CERT_PROPERTY_NAME));
        write_pem(pem, only_value(context, GRPC_X509_PEM_CERT_CHAIN_PROPERTY_NAME));
        grpc_auth_context_release(context);
    }
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(call->slot->method.listener->config.tls, &number);
    STACK_OF(X509) *chain = NULL;
    const bool is_valid = tls_read_certificates(pem, &chain) &&
                          (sk_X509_num(chain) == 0 || tls_set_verify_client(set, chain) == NULL);
    sk_X509_pop_free(chain, X509_free);
    tls_set_unref(set);
    ERR_clear_error();
    return is_valid;
}

// The core writes a URI: "ipv4:10.0.0.1:5000", "ipv6:%5B::1%5D:5000".
const char *rpc_call_remote(const struct rpc_call *call, char out[RPC_REMOTE_SIZE]) {
    if (call->bridge != NULL) { return memcpy(out, call->bridge->remote, RPC_REMOTE_SIZE); }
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

// --- Request headers ---
// A call has a handful of headers, so a search through all of them is the cheapest.

static struct slice view(const grpc_slice *text) {
    return slice_make(GRPC_SLICE_START_PTR(*text), GRPC_SLICE_LENGTH(*text));
}

struct slice rpc_call_metadata(const struct rpc_call *call, struct slice name) {
    const grpc_metadata *found = NULL;
    for (size_t i = 0; i < call->metadata.count; i++) {
        const grpc_metadata *item = &call->metadata.metadata[i];
        if (!slice_equal(view(&item->key), name)) { continue; }
        if (found != NULL) { return SLICE_EMPTY; }
        found = item;
    }
    return found != NULL ? view(&found->value) : SLICE_EMPTY;
}

size_t rpc_call_metadata_count(const struct rpc_call *call, struct slice name) {
    size_t count = 0;
    for (size_t i = 0; i < call->metadata.count; i++) {
        count += slice_equal(view(&call->metadata.metadata[i].key), name);
    }
    return count;
}
