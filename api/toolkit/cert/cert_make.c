// SPDX-License-Identifier: Apache-2.0
// Keys and certificates, in memory. Extensions with a user's text are built from objects, since
// OpenSSL's configuration syntax would read a comma in it.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

enum { SERIAL_BITS = 127, HOST_MAX = 253, LABEL_MAX = 63 };

static void must(bool done) {
    if (!done) { FATAL("OpenSSL failed to create a certificate"); }
}

static void add_to_subject(X509 *self, int nid, const char *text) {
    must(X509_NAME_add_entry_by_NID(X509_get_subject_name(self), nid, MBSTRING_UTF8,
                                    (const unsigned char *)text, -1, -1, 0) == 1);
}

static void add_extension(X509 *self, X509 *issuer, int nid, const char *value) {
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, self, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, nid, value);
    must(extension != NULL && X509_add_ext(self, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

static void add_name(GENERAL_NAMES *names, int type, const char *text) {
    GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, type, text, 0);
    must(name != NULL && sk_GENERAL_NAME_push(names, name) > 0);
}

static bool is_address(const char *host) {
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(host);
    const bool found = address != NULL;
    ASN1_OCTET_STRING_free(address);
    return found && host[strspn(host, "0123456789abcdefABCDEF.:")] == '\0';
}

bool cert__host_is_valid(const char *host) {
    if (is_address(host)) { return true; }
    if (strlen(host) > HOST_MAX) { return false; }
    const char *label = strncmp(host, "*.", 2) == 0 ? host + 2 : host;
    for (;;) {
        const size_t size =
            strspn(label, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
        if (size == 0 || size > LABEL_MAX) { return false; }
        // A last label of digits is a mistyped address.
        if (label[size] != '.') {
            return label[size] == '\0' && strspn(label, "0123456789") < size;
        }
        label += size + 1;
    }
}

// Begins a day back, since clocks differ.
static struct cert_pair begin(const char *cluster, int64_t now_s, uint32_t days) {
    struct cert_pair self = {X509_new(), EVP_EC_gen("P-256")};
    X509 *certificate = self.certificate;
    BIGNUM *serial = BN_new();
    must(certificate != NULL && self.key != NULL && serial != NULL);
    must(BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1);
    must(BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL);
    BN_free(serial);
    must(X509_set_version(certificate, X509_VERSION_3) == 1);
    must(X509_set_pubkey(certificate, self.key) == 1);
    must(ASN1_TIME_adj(X509_getm_notBefore(certificate), now_s, -1, 0) != NULL);
    must(ASN1_TIME_adj(X509_getm_notAfter(certificate), now_s, (int)days, 0) != NULL);
    add_to_subject(certificate, NID_organizationName, cluster);
    add_extension(certificate, certificate, NID_subject_key_identifier, "hash");
    return self;
}

// Takes the names.
static void sign(X509 *self, GENERAL_NAMES *names, const struct cert_pair *ca) {
    must(X509_add1_ext_i2d(self, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) == 1);
    GENERAL_NAMES_free(names);
    must(X509_set_issuer_name(self, X509_get_subject_name(ca->certificate)) == 1);
    if (self != ca->certificate && X509_get0_subject_key_id(ca->certificate) != NULL) {
        add_extension(self, ca->certificate, NID_authority_key_identifier, "keyid");
    }
    must(X509_sign(self, ca->key, NULL) > 0);  // SHA-256, unless the key type has its own digest
}

struct cert_pair cert__make_ca(const char *cluster, int64_t now_s, uint32_t days) {
    const struct cert_pair self = begin(cluster, now_s, days);
    // Some libraries pick a CA by its subject alone, so each gets the start of its key's id.
    unsigned char id[EVP_MAX_MD_SIZE];
    char text[TLS_URI_SIZE];
    must(X509_pubkey_digest(self.certificate, EVP_sha1(), id, NULL) == 1);
    (void)snprintf(text, sizeof(text), "ca-%02x%02x%02x%02x", id[0], id[1], id[2], id[3]);
    add_to_subject(self.certificate, NID_organizationalUnitName, "Lightcone CA");
    add_to_subject(self.certificate, NID_commonName, text);
    add_extension(self.certificate, NULL, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    add_extension(self.certificate, NULL, NID_key_usage, "critical,keyCertSign,cRLSign");
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    (void)snprintf(text, sizeof(text), CERT_URI_SCHEME "%s", cluster);
    add_name(names, GEN_URI, text);
    sign(self.certificate, names, &self);
    return self;
}

struct cert_pair cert__make_leaf(const struct cert_pair *ca, const struct tls_name *name,
                                 const struct cert_request *request) {
    const bool is_node = name->kind == TLS_NODE;
    const struct cert_pair self =
        begin(name->cluster, request->now_s, request->days != 0 ? request->days : CERT_DAYS);
    if (request->starts_now) {
        must(ASN1_TIME_set(X509_getm_notBefore(self.certificate), request->now_s) != NULL);
    }
    const ASN1_TIME *last = X509_get0_notAfter(ca->certificate);
    if (ASN1_TIME_compare(X509_get0_notAfter(self.certificate), last) > 0) {
        must(X509_set1_notAfter(self.certificate, last) == 1);
    }
    add_to_subject(self.certificate, NID_organizationalUnitName,
                   is_node ? "Lightcone node" : "Lightcone user");
    add_to_subject(self.certificate, NID_commonName, name->name);
    add_extension(self.certificate, NULL, NID_basic_constraints, "critical,CA:FALSE");
    add_extension(self.certificate, NULL, NID_key_usage, "critical,digitalSignature");
    add_extension(self.certificate, NULL, NID_ext_key_usage,
                  is_node ? "serverAuth,clientAuth" : "clientAuth");
    char uri[TLS_URI_SIZE];
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    add_name(names, GEN_URI, tls_name_format(name, uri));
    if (is_node) { add_name(names, GEN_DNS, TLS_HOST); }
    for (size_t i = 0; is_node && i < request->host_count; i++) {
        const char *host = request->hosts[i];
        if (strcmp(host, TLS_HOST) == 0) { continue; }
        add_name(names, is_address(host) ? GEN_IPADD : GEN_DNS, host);
    }
    sign(self.certificate, names, ca);
    return self;
}

void cert__pair_deinit(struct cert_pair *self) {
    X509_free(self->certificate);
    EVP_PKEY_free(self->key);
    *self = (struct cert_pair){0};
}
