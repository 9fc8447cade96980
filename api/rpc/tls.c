// SPDX-License-Identifier: Apache-2.0
// The core asks for certificates before each handshake, one handshake at a time. It verifies a
// client's certificate, and lets in a client without one, which brings a token.
#include "api/rpc/rpc_internal.h"
#include "dataplane/tls/tls_keeper.h"

#include <grpc/grpc_security.h>

static grpc_ssl_certificate_config_reload_status fetch(void *ctx,
                                                       grpc_ssl_server_certificate_config **out) {
    struct rpc_listener *listener = ctx;
    uint64_t number = tls_keeper_number(listener->config.tls);
    if (number == listener->tls_number) { return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED; }
    struct tls_set *set = tls_keeper_get(listener->config.tls, &number);
    const grpc_ssl_pem_key_cert_pair pair = {set->key_pem, set->certificate_pem};
    *out = grpc_ssl_server_certificate_config_create(set->ca_pem, &pair, 1);
    listener->tls_number = number;
    tls_set_unref(set);
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
}

grpc_server_credentials *rpc__credentials(struct rpc_listener *listener) {
    if (listener->config.tls == NULL) { return grpc_insecure_server_credentials_create(); }
    return grpc_ssl_server_credentials_create_with_options(
        grpc_ssl_server_credentials_create_options_using_config_fetcher(
            GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY, fetch, listener));
}
