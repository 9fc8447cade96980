// SPDX-License-Identifier: Apache-2.0
// The core asks for certificates before each handshake, one at a time for each socket. It verifies
// a client's certificate, and lets in a client without one, which brings a token.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/tls/tls_keeper.h"

#include <grpc/grpc_security.h>
#include <openssl/ssl.h>

#include <pthread.h>

// lint: allow parameters: the library's callback
static void on_context(void *context, void *data, CRYPTO_EX_DATA *all, int index, long number,
                       void *argument) {
    (void)data, (void)all, (void)index, (void)number, (void)argument;
    (void)SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
}

// A resumed session is not verified again, and earns a new ticket, so its certificate would never
// expire. gRPC has no option for this, so OpenSSL applies it to each new context of the process.
static void disable_resumption(void) {
    const int index = SSL_CTX_get_ex_new_index(0, NULL, on_context, NULL, NULL);
    ASSERT(index >= 0);
}

static grpc_ssl_certificate_config_reload_status fetch(void *ctx,
                                                       grpc_ssl_server_certificate_config **out) {
    struct rpc_socket *socket = ctx;
    uint64_t number = tls_keeper_number(socket->tls);
    if (number == socket->tls_number) { return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED; }
    struct tls_set *set = tls_keeper_get(socket->tls, &number);
    const grpc_ssl_pem_key_cert_pair pair = {set->key_pem, set->certificate_pem};
    *out = grpc_ssl_server_certificate_config_create(set->ca_pem, &pair, 1);
    socket->tls_number = number;
    tls_set_unref(set);
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
}

grpc_server_credentials *rpc__credentials(struct rpc_socket *socket) {
    if (socket->tls == NULL) { return grpc_insecure_server_credentials_create(); }
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, disable_resumption);
    return grpc_ssl_server_credentials_create_with_options(
        grpc_ssl_server_credentials_create_options_using_config_fetcher(
            GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY, fetch, socket));
}
