// SPDX-License-Identifier: Apache-2.0
// What a certificate says, and how it relates to others. It may be anybody's, so its texts are
// made printable.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/tls_set.h"

#include <openssl/err.h>

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

static struct slice bytes_of(const ASN1_STRING *text) {
    return slice_make(ASN1_STRING_get0_data(text), (size_t)ASN1_STRING_length(text));
}

static void copy_printable(struct slice text, char *out, size_t size) {
    size_t i = 0;
    for (; i < text.size && i + 1 < size; i++) {
        out[i] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
    }
    out[i] = '\0';
}

static void copy_hex(struct slice bytes, char out[CERT_TEXT_SIZE]) {
    for (size_t i = 0; i < bytes.size && 2 * i + 2 < CERT_TEXT_SIZE; i++) {
        (void)snprintf(out + 2 * i, 3, "%02x", bytes.data[i]);
    }
}

static void copy_common_name(const X509_NAME *name, char out[CERT_TEXT_SIZE]) {
    const int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
    if (at < 0) { return; }
    copy_printable(bytes_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at))), out,
                   CERT_TEXT_SIZE);
}

static void take_uri(struct cert_info *self, struct slice uri) {
    const struct slice scheme = SLICE_LITERAL(CERT_URI_SCHEME);
    if (self->name.cluster[0] != '\0' || !slice_has_prefix(uri, scheme)) { return; }
    const struct slice cluster = slice_make(uri.data + scheme.size, uri.size - scheme.size);
    if (!self->is_ca) {
        (void)tls_name_parse(uri, &self->name);
    } else if (tls_word_is_valid(cluster)) {
        memcpy(self->name.cluster, cluster.data, cluster.size);
    }
}

static void take_name(struct cert_info *self, const GENERAL_NAME *name) {
    char host[256] = "";
    if (name->type == GEN_URI) {
        take_uri(self, bytes_of(name->d.uniformResourceIdentifier));
    } else if (name->type == GEN_DNS) {
        copy_printable(bytes_of(name->d.dNSName), host, sizeof(host));
    } else if (name->type == GEN_IPADD) {
        const struct slice address = bytes_of(name->d.iPAddress);
        if (address.size != 4 && address.size != 16) { return; }
        (void)inet_ntop(address.size == 4 ? AF_INET : AF_INET6, address.data, host, sizeof(host));
    }
    if (host[0] == '\0' || strcmp(host, TLS_HOST) == 0) { return; }
    self->hosts = mem_realloc(self->hosts, (self->host_count + 1) * sizeof(*self->hosts));
    self->hosts[self->host_count++] = mem_strdup(host);
}

void cert__describe(X509 *certificate, int64_t now_s, struct cert_info *out) {
    *out = (struct cert_info){
        .is_ca = X509_check_ca(certificate) == 1,
        .begins_s = tls_time_seconds(X509_get0_notBefore(certificate)),
        .ends_s = tls_time_seconds(X509_get0_notAfter(certificate)),
    };
    if (now_s < out->begins_s) { out->state = CERT_NOT_YET_VALID; }
    if (now_s >= out->ends_s) { out->state = CERT_EXPIRED; }
    copy_common_name(X509_get_subject_name(certificate), out->subject);
    copy_common_name(X509_get_issuer_name(certificate), out->issuer);
    copy_hex(bytes_of(X509_get0_serialNumber(certificate)), out->serial);
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned int size = 0;
    if (X509_digest(certificate, EVP_sha256(), digest, &size) == 1) {
        copy_hex(slice_make(digest, size), out->sha256);
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        take_name(out, sk_GENERAL_NAME_value(names, i));
    }
    GENERAL_NAMES_free(names);
}

void cert__info_deinit(struct cert_info *self) {
    for (size_t i = 0; i < self->host_count; i++) {
        mem_free(self->hosts[i]);
    }
    mem_free(self->hosts);
    mem_free(self->source);
    *self = (struct cert_info){0};
}

struct cert_info *cert__list_add(struct cert_list *list, X509 *certificate, const char *source,
                                 int64_t now_s) {
    if (list == NULL) { return NULL; }
    list->items = mem_realloc(list->items, (list->count + 1) * sizeof(*list->items));
    struct cert_info *info = &list->items[list->count++];
    cert__describe(certificate, now_s, info);
    info->source = mem_strdup(source);
    return info;
}

void cert_list_deinit(struct cert_list *self) {
    for (size_t i = 0; i < self->count; i++) {
        cert__info_deinit(&self->items[i]);
    }
    mem_free(self->items);
    *self = (struct cert_list){0};
}

bool cert__is_signed_by(X509 *certificate, X509 *ca) {
    const bool signed_by = X509_verify(certificate, X509_get0_pubkey(ca)) == 1;
    ERR_clear_error();
    return signed_by;
}

X509 *cert__find_signer(X509 *certificate, STACK_OF(X509) * cas) {
    for (int i = 0; i < sk_X509_num(cas); i++) {
        if (cert__is_signed_by(certificate, sk_X509_value(cas, i))) {
            return sk_X509_value(cas, i);
        }
    }
    return NULL;
}

X509 *cert__find_owner(EVP_PKEY *key, STACK_OF(X509) * certificates) {
    X509 *owner = NULL;
    for (int i = 0; key != NULL && i < sk_X509_num(certificates); i++) {
        X509 *certificate = sk_X509_value(certificates, i);
        if (X509_check_private_key(certificate, key) == 1) { owner = certificate; }
    }
    ERR_clear_error();
    return owner;
}
