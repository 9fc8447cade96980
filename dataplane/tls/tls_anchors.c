// SPDX-License-Identifier: Apache-2.0
// By default OpenSSL accepts only chains that end in a self-signed root. gRPC has no option for
// partial chains, but it reads OpenSSL's TRUSTED CERTIFICATE format, in which any CA can be a trust
// anchor. The marked copies come first, because a store keeps the first of two duplicates.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/tls_internal.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <string.h>

static void write_trusted(BIO *out, const X509 *ca) {
    X509 *copy = X509_dup(ca);
    const bool written = copy != NULL &&
                         X509_add1_trust_object(copy, OBJ_nid2obj(NID_server_auth)) == 1 &&
                         X509_add1_trust_object(copy, OBJ_nid2obj(NID_client_auth)) == 1 &&
                         PEM_write_bio_X509_AUX(out, copy) == 1;
    ASSERT(written);
    X509_free(copy);
}

void tls__trust(struct tls_set *set, STACK_OF(X509) * cas, int64_t now_s) {
    BIO *pem = BIO_new(BIO_s_mem());
    set->cas = X509_STORE_new();
    for (int i = 0; i < sk_X509_num(cas); i++) {
        X509 *ca = sk_X509_value(cas, i);
        (void)X509_STORE_add_cert(set->cas, ca);
        if (X509_check_ca(ca) != 1 || X509_find_by_subject(cas, X509_get_issuer_name(ca)) != NULL) {
            continue;
        }
        (void)X509_STORE_set_flags(set->cas, X509_V_FLAG_PARTIAL_CHAIN);
        // Without that flag, OpenSSL does not check the dates of such an anchor.
        if (now_s < tls_time_seconds(X509_get0_notAfter(ca))) { write_trusted(pem, ca); }
    }
    const int size = BIO_write(pem, set->ca_pem, (int)strlen(set->ca_pem) + 1);
    ASSERT(size > 0);
    char *text = NULL;
    (void)BIO_get_mem_data(pem, &text);
    mem_free(set->ca_pem);
    set->ca_pem = mem_strdup(text);
    BIO_free(pem);
}
