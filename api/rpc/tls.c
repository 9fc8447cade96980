// SPDX-License-Identifier: Apache-2.0
// gRPC verifies a client's certificate, and lets in a client without one, which brings a token.
//
// The rest is set on gRPC's OpenSSL context. gRPC can neither disable resumption nor report a
// failed handshake, and its own reload frees the context while other threads start handshakes.
#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/tls/tls_keeper.h"

#include <openssl/ssl.h>

#include <pthread.h>

static _Atomic uint64_t handshakes_failed;
static _Thread_local SSL_CTX *newest_context;

// lint: allow parameters: the library's callback
static void on_context(void *context, void *data, CRYPTO_EX_DATA *all, int index, long number,
                       void *argument) {
    (void)data, (void)all, (void)index, (void)number, (void)argument;
    newest_context = context;
}

static void watch_contexts(void) {
    const int index = SSL_CTX_get_ex_new_index(0, NULL, on_context, NULL, NULL);
    ASSERT(index >= 0);
}

// A handshake fails with a fatal alert from either side, or with bytes that are not TLS.
// lint: allow parameters: the library's callback
static void on_message(int is_sent, int version, int type, const void *data, size_t size, SSL *ssl,
                       void *is_decided) {
    (void)is_sent, (void)version;
    if (is_decided != NULL) { return; }
    const uint8_t *bytes = data;
    const bool is_over = SSL_get_state(ssl) == TLS_ST_OK;
    const bool fails = !is_over && size >= 2 &&
                       ((type == SSL3_RT_ALERT && bytes[0] == SSL3_AL_FATAL) ||
                        (type == SSL3_RT_HEADER && bytes[1] != SSL3_VERSION_MAJOR));
    if (fails) { handshakes_failed++; }
    if (fails || is_over) { (void)SSL_set_msg_callback_arg(ssl, ssl); }
}

uint64_t rpc_handshakes_failed(void) {
    return handshakes_failed;
}

// Some clients choose their certificate by these names.
static bool announce_cas(SSL *ssl, X509_STORE *store) {
    STACK_OF(X509) *cas = X509_STORE_get1_all_certs(store);
    bool ok = cas != NULL;
    for (int i = 0; ok && i < sk_X509_num(cas); i++) {
        ok = SSL_add_client_CA(ssl, sk_X509_value(cas, i)) == 1;
    }
    sk_X509_pop_free(cas, X509_free);
    return ok;
}

// Gives a handshake the current certificates.
static int on_hello(SSL *ssl, void *keeper) {
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(keeper, &number);
    SSL_certs_clear(ssl);
    SSL_set_client_CA_list(ssl, NULL);
    const bool ok = tls_set_use(set, ssl) && SSL_set1_verify_cert_store(ssl, set->cas) == 1 &&
                    SSL_set1_chain_cert_store(ssl, set->cas) == 1 && announce_cas(ssl, set->cas);
    tls_set_unref(set);
    return ok;
}

static grpc_server_credentials *credentials_of(struct tls_keeper *keeper) {
    if (keeper == NULL) { return grpc_insecure_server_credentials_create(); }
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, watch_contexts);
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(keeper, &number);
    grpc_ssl_pem_key_cert_pair pair = {set->key_pem, set->certificate_pem};
    grpc_server_credentials *credentials = grpc_ssl_server_credentials_create_ex(
        set->ca_pem, &pair, 1, GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY, NULL);
    tls_set_unref(set);
    return credentials;
}

int rpc__add_port(grpc_server *core, const char *address, struct tls_keeper *keeper) {
    grpc_server_credentials *credentials = credentials_of(keeper);
    ASSERT(credentials != NULL);
    newest_context = NULL;
    const int port = grpc_server_add_http2_port(core, address, credentials);
    grpc_server_credentials_release(credentials);
    if (port <= 0 || keeper == NULL) { return port; }
    if (newest_context == NULL) { FATAL("gRPC does not use this program's OpenSSL library"); }
    // A resumed session is not verified again, and earns a new ticket, so its certificate would
    // never expire.
    (void)SSL_CTX_set_options(newest_context, SSL_OP_NO_TICKET);
    (void)SSL_CTX_set_session_cache_mode(newest_context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_clear_extra_chain_certs(newest_context);
    SSL_CTX_set_cert_cb(newest_context, on_hello, keeper);
    SSL_CTX_set_msg_callback(newest_context, on_message);
    return port;
}
