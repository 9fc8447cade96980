// SPDX-License-Identifier: Apache-2.0
// libmicrohttpd uses GnuTLS, whose handshake proves that the client has the key of its certificate.
// OpenSSL then verifies the chain, so that both ports apply the same rules.
#include "api/etcd/json_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#include <gnutls/gnutls.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <string.h>

struct json_credentials {
    uint32_t refs;
    uint64_t number;  // of the set
    gnutls_certificate_credentials_t handle;
};

void json_credentials_unref(struct json_credentials *self) {
    if (self == NULL || --self->refs > 0) { return; }
    if (self->handle != NULL) { gnutls_certificate_free_credentials(self->handle); }
    mem_free(self);
}

static struct json_credentials *credentials_create(struct tls_keeper *keeper) {
    struct json_credentials *self = mem_alloc(sizeof(*self));
    struct tls_set *set = tls_keeper_get(keeper, &self->number);
    const gnutls_datum_t certificate = {(uint8_t *)set->certificate_pem,
                                        (unsigned)strlen(set->certificate_pem)};
    const gnutls_datum_t key = {(uint8_t *)set->key_pem, (unsigned)strlen(set->key_pem)};
    self->refs = 1;
    int error = gnutls_certificate_allocate_credentials(&self->handle);
    if (error >= 0) {
        error = gnutls_certificate_set_x509_key_mem(self->handle, &certificate, &key,
                                                    GNUTLS_X509_FMT_PEM);
    }
    tls_set_unref(set);
    if (error >= 0) { return self; }
    LOG_WARN("tls.reload.refused", LOG_STR("reason", gnutls_strerror(error)),
             LOG_STR("setting", "listen.etcd_http"));
    json_credentials_unref(self);
    return NULL;
}

struct json_credentials *json_tls_attach(struct tls_keeper *keeper, struct json_credentials **cache,
                                         void *session) {
    gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    const bool is_stale = *cache == NULL || (*cache)->number != tls_keeper_number(keeper);
    struct json_credentials *fresh = is_stale ? credentials_create(keeper) : NULL;
    if (fresh != NULL) {
        json_credentials_unref(*cache);
        *cache = fresh;
    }
    if (*cache == NULL) { return NULL; }
    (void)gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, (*cache)->handle);
    (*cache)->refs++;
    return *cache;
}

// --- Clients ---

static const char *verify(struct tls_keeper *keeper, STACK_OF(X509) * chain) {
    uint64_t number = 0;
    struct tls_set *set = tls_keeper_get(keeper, &number);
    const char *fault = tls_set_verify_client(set, chain);
    tls_set_unref(set);
    return fault;
}

static void name_client(const struct rpc_listener *listener, const X509 *certificate,
                        struct rpc_bridge *out) {
    struct rpc_subject subject = {0};
    char uri[TLS_URI_SIZE];
    if (tls_name_of(certificate, &out->name)) {
        subject.uri = slice_from_string(tls_name_format(&out->name, uri));
    }
    const X509_NAME *names = X509_get_subject_name(certificate);
    const int index = X509_NAME_get_index_by_NID(names, NID_commonName, -1);
    uint8_t *text = NULL;
    const int size = index < 0 ? 0
                               : ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(
                                                                X509_NAME_get_entry(names, index)));
    if (size > 0) { subject.common_name = slice_make(text, (size_t)size); }
    out->proof = rpc_listener_identify(listener, &subject, &out->name);
    OPENSSL_free(text);
}

static struct bytes *encode_chain(STACK_OF(X509) * chain) {
    BIO *pem = BIO_new(BIO_s_mem());
    for (int i = 0; i < sk_X509_num(chain); i++) {
        (void)PEM_write_bio_X509(pem, sk_X509_value(chain, i));
    }
    char *text = NULL;
    const long size = BIO_get_mem_data(pem, &text);
    struct bytes *result = bytes_copy(slice_make(text, (size_t)size));
    BIO_free(pem);
    return result;
}

const char *json_tls_identify(struct tls_keeper *keeper, const struct rpc_listener *listener,
                              void *session, struct rpc_bridge *out) {
    unsigned count = 0;
    const gnutls_datum_t *encoded = gnutls_certificate_get_peers(session, &count);
    out->proof = RPC_ANONYMOUS;
    if (encoded == NULL || count == 0) { return NULL; }
    out->proof = RPC_FOREIGN;
    STACK_OF(X509) *chain = sk_X509_new_null();
    const char *fault = NULL;
    for (unsigned i = 0; i < count && fault == NULL; i++) {
        const uint8_t *at = encoded[i].data;
        X509 *certificate = d2i_X509(NULL, &at, encoded[i].size);
        if (certificate == NULL || sk_X509_push(chain, certificate) <= 0) {
            X509_free(certificate);
            fault = "it cannot be decoded";
        }
    }
    if (fault == NULL) { fault = verify(keeper, chain); }
    if (fault == NULL) {
        name_client(listener, sk_X509_value(chain, 0), out);
        bytes_unref(out->chain);
        out->chain = encode_chain(chain);
    }
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
    return fault;
}
