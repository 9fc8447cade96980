// SPDX-License-Identifier: Apache-2.0
// A certificate can verify and still be unusable, for example because TLS 1.3 has no signature
// scheme for its curve. A handshake finds out without a list of algorithms to maintain. Client
// certificates take the server's role too, since both sides sign with the same schemes.
#include "dataplane/base/assert.h"
#include "dataplane/tls/tls_internal.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

enum { ROUNDS_MAX = 128 };  // each moves up to 17 KiB, and a chain has at most 1 MiB

static SSL_CTX *create_context(void) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    ASSERT(context != NULL);
    return context;
}

int tls__security_level(void) {
    SSL_CTX *context = create_context();
    const int level = SSL_CTX_get_security_level(context);
    SSL_CTX_free(context);
    return level;
}

static bool use_certificate(SSL *ssl, const struct tls_set *set) {
    bool used = SSL_use_cert_and_key(ssl, sk_X509_value(set->chain, 0), set->key, NULL, 1) == 1;
    for (int i = 1; used && i < sk_X509_num(set->chain); i++) {
        used = SSL_add1_chain_cert(ssl, sk_X509_value(set->chain, i)) == 1;
    }
    return used;
}

static bool step(SSL *ssl) {
    const int error = SSL_get_error(ssl, SSL_do_handshake(ssl));
    return error == SSL_ERROR_NONE || error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
}

static bool handshake(SSL *client, SSL *server) {
    BIO *ends[2];
    if (BIO_new_bio_pair(&ends[0], 0, &ends[1], 0) != 1) { return false; }
    SSL_set_bio(client, ends[0], ends[0]);
    SSL_set_bio(server, ends[1], ends[1]);
    SSL_set_connect_state(client);
    SSL_set_accept_state(server);
    for (int i = 0; i < ROUNDS_MAX && step(client) && step(server); i++) {
        if (SSL_is_init_finished(server)) { return true; }
    }
    return false;
}

enum status tls__try_handshake(const struct tls_set *set, const char *name, struct err *err) {
    SSL_CTX *context = create_context();
    (void)SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set1_cert_store(context, set->cas);  // completes the chain, as it does in gRPC
    SSL *client = SSL_new(context);
    SSL *server = SSL_new(context);
    ERR_clear_error();
    const bool works = client != NULL && server != NULL && use_certificate(server, set) &&
                       handshake(client, server);
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    SSL_free(client);
    SSL_free(server);
    SSL_CTX_free(context);
    if (works) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%s cannot be used with TLS 1.3 (%s); use P-256, P-384, Ed25519 or RSA 2048",
                   name, reason != NULL ? reason : "the handshake failed");
}
