// SPDX-License-Identifier: Apache-2.0
// A set is checked the way the other end will check it, so that a mistake shows where the files
// lie and not as a closed socket elsewhere.
#include "dataplane/tls/tls_set.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/openssl_init.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { FILE_SIZE_MAX = 1 << 20 };

// One attempt to load a set.
struct loading {
    enum tls_kind kind;
    int64_t now_s;
    bool inspects;
    bool is_unnamed;
    const struct tls_files *files;  // NULL = ca.crt alone
    enum tls_fault fault;           // if it fails
};

const struct tls_files tls_files[TLS_USER + 1] = {
    [TLS_NONE] = {"tls.crt", "tls.key"},
    [TLS_NODE] = {"node.crt", "node.key"},
    [TLS_USER] = {"client.crt", "client.key"},
};

// --- Trial handshake ---
// A certificate can verify and still be unusable, for example because TLS 1.3 has no signature
// scheme for its curve. A handshake finds out without a list of algorithms to maintain. Client
// certificates take the server's role too, since both sides sign with the same schemes.

enum { ROUNDS_MAX = 128 };  // each moves up to 17 KiB, and a chain has at most 1 MiB

static SSL_CTX *create_context(void) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    ASSERT(context != NULL);
    return context;
}

// Returns the security level that this system's OpenSSL applies to handshakes.
static int security_level(void) {
    SSL_CTX *context = create_context();
    const int level = SSL_CTX_get_security_level(context);
    SSL_CTX_free(context);
    return level;
}

bool tls_set_use(const struct tls_set *set, SSL *ssl) {
    bool used = SSL_use_cert_and_key(ssl, sk_X509_value(set->chain, 0), set->key, NULL, 1) == 1;
    for (int i = 1; used && i < sk_X509_num(set->chain); i++) {
        used = SSL_add1_chain_cert(ssl, sk_X509_value(set->chain, i)) == 1;
    }
    return used;
}

static bool handshake_step(SSL *ssl) {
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
    for (int i = 0; i < ROUNDS_MAX && handshake_step(client) && handshake_step(server); i++) {
        if (SSL_is_init_finished(server)) { return true; }
    }
    return false;
}

// Performs a TLS 1.3 handshake in memory with the set's certificate, whose file is `name`.
static enum status try_handshake(const struct tls_set *set, const char *name, struct err *err) {
    SSL_CTX *context = create_context();
    (void)SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set1_cert_store(context, set->cas);  // completes the chain, as it does in gRPC
    SSL *client = SSL_new(context);
    SSL *server = SSL_new(context);
    ERR_clear_error();
    const bool works =
        client != NULL && server != NULL && tls_set_use(set, server) && handshake(client, server);
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    SSL_free(client);
    SSL_free(server);
    SSL_CTX_free(context);
    if (works) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%s cannot be used with TLS 1.3 (%s); use P-256, P-384, Ed25519 or RSA 2048",
                   name, reason != NULL ? reason : "the handshake failed");
}

// --- Trust anchors ---
// By default OpenSSL accepts only chains that end in a self-signed root. gRPC has no option for
// partial chains, but it reads OpenSSL's TRUSTED CERTIFICATE format, in which any CA can be a trust
// anchor. The marked copies come first, because a store keeps the first of two duplicates.

static void write_trusted(BIO *out, const X509 *ca) {
    X509 *copy = X509_dup(ca);
    const bool written = copy != NULL &&
                         X509_add1_trust_object(copy, OBJ_nid2obj(NID_server_auth)) == 1 &&
                         X509_add1_trust_object(copy, OBJ_nid2obj(NID_client_auth)) == 1 &&
                         PEM_write_bio_X509_AUX(out, copy) == 1;
    ASSERT(written);
    X509_free(copy);
}

// Fills `cas`, and extends `ca_pem`, so that every CA of ca.crt is trusted even without its root.
static void trust_cas(struct tls_set *set, STACK_OF(X509) * cas, int64_t now_s) {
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

// --- Certificate sets ---

const char *tls_time_format(int64_t seconds, char out[TLS_TIME_SIZE]) {
    const time_t moment = (time_t)seconds;
    struct tm parts;
    out[0] = '\0';
    if (gmtime_r(&moment, &parts) != NULL) { (void)strftime(out, TLS_TIME_SIZE, "%FT%TZ", &parts); }
    return out;
}

int64_t tls_time_seconds(const ASN1_TIME *time) {
    struct tm parts;
    return ASN1_TIME_to_tm(time, &parts) == 1 ? (int64_t)timegm(&parts) : 0;
}

// Issuers of short-lived certificates usually renew when a third of the lifetime is left.
enum tls_urgency tls_urgency_of(int64_t left_s, int64_t lifetime_s) {
    const int64_t days = left_s / 86400;
    if (days < 7 && left_s < lifetime_s / 10) { return TLS_URGENCY_ERROR; }
    if (days < 14 && left_s < lifetime_s / 5) { return TLS_URGENCY_ALERT; }
    return days < 30 && left_s < lifetime_s / 4 ? TLS_URGENCY_WARNING : TLS_URGENCY_NONE;
}

static int64_t lifetime_of(const X509 *certificate) {
    return tls_time_seconds(X509_get0_notAfter(certificate)) -
           tls_time_seconds(X509_get0_notBefore(certificate));
}

bool tls_name_of(const X509 *certificate, struct tls_name *out) {
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    int count = 0;
    bool is_ours = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != GEN_URI) { continue; }
        const ASN1_STRING *uri = name->d.uniformResourceIdentifier;
        count++;
        is_ours = tls_name_parse(
            slice_make(ASN1_STRING_get0_data(uri), (size_t)ASN1_STRING_length(uri)), out);
    }
    GENERAL_NAMES_free(names);
    if (count != 1) { *out = (struct tls_name){0}; }
    return count == 1 && is_ours;
}

// --- Files

static enum status read_open(int fd, bool is_secret, char **out, struct err *err) {
    struct stat info;
    if (fstat(fd, &info) != 0 || !S_ISREG(info.st_mode) || info.st_size > FILE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "is not a regular file of at most 1 MiB");
    }
    if (is_secret && (info.st_mode & S_IRWXO) != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "is open to other users (mode %04o); run chmod 600 on it",
                       info.st_mode & 07777U);
    }
    *out = mem_alloc((size_t)info.st_size + 1);
    if (read(fd, *out, (size_t)info.st_size) == info.st_size) { return STATUS_OK; }
    return err_set(err, STATUS_IO, "cannot be read completely");
}

static enum status read_file(int dir, const char *name, bool is_secret, char **out,
                             struct err *err) {
    const int fd = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return err_set(err, errno == ENOENT ? STATUS_NOT_FOUND : STATUS_IO,
                       "%s cannot be opened: %s", name, strerrordesc_np(errno));
    }
    const enum status st = read_open(fd, is_secret, out, err);
    (void)close(fd);
    return st == STATUS_OK ? st : err_set(err, st, "%s %s", name, err->message);
}

// Kubernetes replaces the files of a secret together, by swapping the link `..data`.
static int open_folder(const char *path) {
    const int dir = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int inner = dir < 0 ? -1 : openat(dir, "..data", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (inner < 0) { return dir; }
    (void)close(dir);
    return inner;
}

static bool has(int dir, const struct tls_files *files) {
    return faccessat(dir, files->certificate, F_OK, 0) == 0 ||
           faccessat(dir, files->key, F_OK, 0) == 0;
}

// --- Contents

bool tls_read_certificates(BIO *bio, STACK_OF(X509) * *out) {
    *out = sk_X509_new_null();
    ERR_clear_error();
    // The empty password keeps OpenSSL from asking at the terminal.
    for (X509 *next; (next = PEM_read_bio_X509(bio, NULL, NULL, "")) != NULL;) {
        const int count = sk_X509_push(*out, next);
        ASSERT(count > 0);
    }
    const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    BIO_free(bio);
    return at_end;
}

static enum status parse_certificates(const char *pem, const char *name, STACK_OF(X509) * *out,
                                      struct err *err) {
    if (!tls_read_certificates(BIO_new_mem_buf(pem, -1), out)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s is damaged or cut short", name);
    }
    if (sk_X509_num(*out) > 0) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s holds no certificate in PEM format", name);
}

static enum status parse_cas(struct tls_set *self, int64_t now_s, struct err *err) {
    STACK_OF(X509) *cas = NULL;
    const enum status st = parse_certificates(self->ca_pem, "ca.crt", &cas, err);
    if (st == STATUS_OK) { trust_cas(self, cas, now_s); }
    sk_X509_pop_free(cas, X509_free);
    return st;
}

static enum status parse_key(struct tls_set *self, const struct tls_files *files, struct err *err) {
    BIO *bio = BIO_new_mem_buf(self->key_pem, -1);
    self->key = PEM_read_bio_PrivateKey(bio, NULL, NULL, "");  // "": asks for no passphrase
    BIO_free(bio);
    if (self->key == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s holds no private key in PEM format, or the key is encrypted",
                       files->key);
    }
    if (X509_check_private_key(sk_X509_value(self->chain, 0), self->key) == 1) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s is not the key of %s", files->key,
                   files->certificate);
}

static enum status explain(X509_STORE_CTX *check, struct loading *loading, struct err *err) {
    const char *name = loading->files->certificate;
    const int64_t now_s = loading->now_s;
    const int code = X509_STORE_CTX_get_error(check);
    const X509 *at = X509_STORE_CTX_get_current_cert(check);
    const char *of = X509_STORE_CTX_get_error_depth(check) > 0 ? "the CA of " : "";
    char bound[TLS_TIME_SIZE];
    char now[TLS_TIME_SIZE];
    switch (code) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        loading->fault = TLS_FAULT_EXPIRED;
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s%s expired at %s; this clock shows %s", of,
                       name, tls_time_format(tls_time_seconds(X509_get0_notAfter(at)), bound),
                       tls_time_format(now_s, now));
    case X509_V_ERR_CERT_NOT_YET_VALID:
        loading->fault = TLS_FAULT_NOT_YET_VALID;
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s%s is not valid before %s; this clock shows %s", of, name,
                       tls_time_format(tls_time_seconds(X509_get0_notBefore(at)), bound),
                       tls_time_format(now_s, now));
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        loading->fault = TLS_FAULT_UNKNOWN_CA;
        return err_set(err, STATUS_INVALID_ARGUMENT, "no CA in ca.crt has signed %s", name);
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        loading->fault = TLS_FAULT_UNKNOWN_CA;
        return err_set(err, STATUS_INVALID_ARGUMENT, "ca.crt has the wrong root for the CA of %s",
                       name);
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key of %s%s is too weak (%d bits)", of,
                       name, EVP_PKEY_get_bits(X509_get0_pubkey(at)));
    case X509_V_ERR_CA_MD_TOO_WEAK:
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the signature on %s%s is too weak (%s); use SHA-256 or better", of, name,
                       OBJ_nid2sn(X509_get_signature_nid(at)));
    case X509_V_ERR_INVALID_PURPOSE:
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "%s lacks a key usage: clientAuth is required, and a node also needs serverAuth", name);
    default:
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: %s", name,
                       X509_verify_cert_error_string(code));
    }
}

static enum status verify(struct tls_set *self, struct loading *loading, int purpose,
                          struct err *err) {
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    (void)X509_STORE_CTX_init(check, self->cas, sk_X509_value(self->chain, 0), self->chain);
    (void)X509_STORE_CTX_set_purpose(check, purpose);
    X509_STORE_CTX_set_time(check, 0, (time_t)loading->now_s);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), security_level());
    const enum status st = X509_verify_cert(check) == 1 ? STATUS_OK : explain(check, loading, err);
    const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
    self->ca_expires_s = INT64_MAX;
    for (int i = 1; st == STATUS_OK && i < sk_X509_num(chain); i++) {
        const int64_t end_s = tls_time_seconds(X509_get0_notAfter(sk_X509_value(chain, i)));
        if (end_s < self->ca_expires_s) {
            self->ca_expires_s = end_s;
            self->ca_lifetime_s = lifetime_of(sk_X509_value(chain, i));
        }
    }
    X509_STORE_CTX_free(check);
    return st;
}

const char *tls_set_verify_client(const struct tls_set *self, STACK_OF(X509) * chain) {
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    (void)X509_STORE_CTX_init(check, self->cas, sk_X509_value(chain, 0), chain);
    (void)X509_STORE_CTX_set_purpose(check, X509_PURPOSE_SSL_CLIENT);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), security_level());
    const bool is_valid = X509_verify_cert(check) == 1;
    const int code = X509_STORE_CTX_get_error(check);
    X509_STORE_CTX_free(check);
    return is_valid ? NULL : X509_verify_cert_error_string(code);
}

static bool must_be_node(const struct tls_set *self, const struct loading *loading) {
    if (loading->files != &tls_files[TLS_NONE]) { return loading->files == &tls_files[TLS_NODE]; }
    return loading->kind == TLS_NODE || self->name.kind == TLS_NODE;
}

static enum status check_name(struct tls_set *self, const struct loading *loading,
                              struct err *err) {
    const struct tls_files *files = loading->files;
    X509 *certificate = sk_X509_value(self->chain, 0);
    if (!tls_name_of(certificate, &self->name)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s needs exactly one URI, lightcone://CLUSTER/node/NAME or .../user/NAME",
                       files->certificate);
    }
    if (!must_be_node(self, loading)) { return STATUS_OK; }
    if (self->name.kind != TLS_NODE) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s is the certificate of the user %s",
                       files->certificate, self->name.name);
    }
    if (X509_check_host(certificate, TLS_HOST, 0, 0, NULL) == 1) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s lacks the DNS name " TLS_HOST,
                   files->certificate);
}

static enum status load_key(struct tls_set *self, int dir, struct loading *loading,
                            struct err *err) {
    enum status st = read_file(dir, loading->files->key, true, &self->key_pem, err);
    if (st == STATUS_IO && loading->inspects) { return STATUS_OK; }
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return st; }
    if (st == STATUS_OK) { st = parse_key(self, loading->files, err); }
    if (st != STATUS_OK) { loading->fault = TLS_FAULT_KEY; }
    return st;
}

static enum status load_own(struct tls_set *self, int dir, struct loading *loading,
                            struct err *err) {
    const char *name = loading->files->certificate;
    enum status st = read_file(dir, name, false, &self->certificate_pem, err);
    if (st == STATUS_OK) {
        st = parse_certificates(self->certificate_pem, name, &self->chain, err);
    }
    if (st == STATUS_OK) { st = load_key(self, dir, loading, err); }
    if (st == STATUS_OK && !loading->is_unnamed) { st = check_name(self, loading, err); }
    if (st == STATUS_OK && !loading->is_unnamed) {
        st = verify(self, loading, X509_PURPOSE_SSL_CLIENT, err);
    }
    if (st == STATUS_OK && must_be_node(self, loading)) {
        st = verify(self, loading, X509_PURPOSE_SSL_SERVER, err);
    }
    if (st == STATUS_OK && self->key != NULL) { st = try_handshake(self, name, err); }
    if (st != STATUS_OK) { return st; }
    self->expires_s = tls_time_seconds(X509_get0_notAfter(sk_X509_value(self->chain, 0)));
    self->lifetime_s = lifetime_of(sk_X509_value(self->chain, 0));
    return STATUS_OK;
}

static const struct tls_files *choose_files(int dir, enum tls_kind kind) {
    if (kind != TLS_NODE && has(dir, &tls_files[TLS_USER])) { return &tls_files[TLS_USER]; }
    if (has(dir, &tls_files[TLS_NODE])) { return &tls_files[TLS_NODE]; }
    if (kind != TLS_NONE && has(dir, &tls_files[TLS_NONE])) { return &tls_files[TLS_NONE]; }
    return kind == TLS_NODE ? &tls_files[TLS_NODE] : NULL;
}

static enum status load(struct tls_set *self, int dir, struct loading *loading, struct err *err) {
    enum status st = read_file(dir, "ca.crt", false, &self->ca_pem, err);
    if (st == STATUS_OK) { st = parse_cas(self, loading->now_s, err); }
    if (st != STATUS_OK) {
        loading->fault = TLS_FAULT_UNKNOWN_CA;
        return st;
    }
    loading->files =
        loading->inspects ? &tls_files[loading->kind] : choose_files(dir, loading->kind);
    return loading->files != NULL ? load_own(self, dir, loading, err) : STATUS_OK;
}

static enum status load_folder(const char *dir, struct loading *loading, struct tls_set **out,
                               struct err *err) {
    const int fd = open_folder(dir);
    if (fd < 0) {
        return err_set(err, errno == ENOENT ? STATUS_NOT_FOUND : STATUS_IO,
                       "%.120s: cannot be opened as a folder: %s", dir, strerrordesc_np(errno));
    }
    struct tls_set *self = mem_alloc(sizeof(*self));
    struct err why = {0};
    atomic_init(&self->refs, 1);
    const enum status st = load(self, fd, loading, &why);
    (void)close(fd);
    ERR_clear_error();
    if (st != STATUS_OK) {
        tls_set_unref(self);
        return err_set(err, st, "%.120s: %s", dir, why.message);
    }
    *out = self;
    return STATUS_OK;
}

enum status tls_set_load(const char *dir, enum tls_kind kind, int64_t now_s, struct tls_set **out,
                         struct err *err) {
    return load_folder(dir, &(struct loading){.kind = kind, .now_s = now_s}, out, err);
}

enum status tls_set_load_unnamed(const char *dir, int64_t now_s, struct tls_set **out,
                                 struct err *err) {
    return load_folder(dir, &(struct loading){TLS_NODE, now_s, .is_unnamed = true}, out, err);
}

enum tls_fault tls_set_inspect(const char *dir, enum tls_kind kind, int64_t now_s,
                               struct err *err) {
    struct loading loading = {kind, now_s, .inspects = true, .fault = TLS_FAULT_OTHER};
    struct tls_set *set = NULL;
    const enum status st = load_folder(dir, &loading, &set, err);
    tls_set_unref(set);
    return st == STATUS_OK ? TLS_FAULT_NONE : loading.fault;
}

struct tls_set *tls_set_ref(struct tls_set *self) {
    atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    return self;
}

void tls_set_unref(struct tls_set *self) {
    if (self == NULL || atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    if (self->key_pem != NULL) { OPENSSL_cleanse(self->key_pem, strlen(self->key_pem)); }
    mem_free(self->ca_pem);
    mem_free(self->certificate_pem);
    mem_free(self->key_pem);
    X509_STORE_free(self->cas);
    sk_X509_pop_free(self->chain, X509_free);
    EVP_PKEY_free(self->key);
    mem_free(self);
}
