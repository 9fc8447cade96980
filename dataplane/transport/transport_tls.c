// SPDX-License-Identifier: Apache-2.0
// OpenSSL reads from and writes to the connection's own buffers, through a BIO that holds nothing.
//
// Read as a frame, the header of a TLS record announces more than 64 KiB, and a hello has less:
// the third byte tells an accepted connection which of the two has come.
#include "dataplane/transport/transport_tls.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum {
    RECORD_SIZE = 16384,
    RECORDS_MAX = 1 << 23,
    HANDSHAKE_RECORD = 0x16,
    TELLING_SIZE = 3,
    HELD_SIZE_MAX = 1 << 20,
};

struct transport_tls {
    struct tls_keeper *keeper;
    uint32_t records_max;
    uint64_t number;  // of the set behind `context`
    SSL_CTX *context;
};

enum mode { MODE_UNKNOWN, MODE_TLS, MODE_PLAIN };

struct transport_filter {
    enum mode mode;
    SSL *ssl;
    const char *cluster;
    int64_t now_s;
    uint64_t number;  // of the set that has verified the other side
    uint32_t records_max;
    uint32_t records;  // sealed with the present key
    uint32_t renewals;
    bool is_answered;
    struct buf held;  // MODE_UNKNOWN: the first bytes; then plain bytes that wait for the handshake
    struct slice in;  // what the BIO reads, and where it writes, during one call
    struct buf *out;
    struct tls_name peer;
    struct tls_identity identity;
    struct tls_revoked *revoked;
    enum transport_refusal failure;
    char text[TRANSPORT_TLS_TEXT_SIZE];
};

// --- The BIO

static int bio_read(BIO *bio, char *to, size_t room, size_t *out_size) {
    struct transport_filter *self = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *out_size = self->in.size < room ? self->in.size : room;
    if (*out_size == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(to, self->in.data, *out_size);
    self->in = slice_make(self->in.data + *out_size, self->in.size - *out_size);
    return 1;
}

static int bio_write(BIO *bio, const char *from, size_t size, size_t *out_size) {
    const struct transport_filter *self = BIO_get_data(bio);
    *out_size = buf_append(self->out, slice_make(from, size)) == STATUS_OK ? size : 0;
    return *out_size == size;
}

static long bio_control(BIO *bio, int command, long number, void *pointer) {
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *bio_method;

static void make_bio_method(void) {
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "transport");
    ASSERT(bio_method != NULL);
    (void)BIO_meth_set_read_ex(bio_method, bio_read);
    (void)BIO_meth_set_write_ex(bio_method, bio_write);
    (void)BIO_meth_set_ctrl(bio_method, bio_control);
}

// --- Verifying

static enum transport_refusal refusal_of(int code) {
    switch (code) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return TRANSPORT_REFUSAL_EXPIRED;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return TRANSPORT_REFUSAL_NOT_YET_VALID;
    case X509_V_ERR_INVALID_PURPOSE:
        return TRANSPORT_REFUSAL_NOT_A_NODE;
    default:
        return TRANSPORT_REFUSAL_UNKNOWN_CA;
    }
}

static int verify(X509_STORE_CTX *check, void *unused) {
    (void)unused;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct transport_filter *self = BIO_get_data(SSL_get_rbio(ssl));
    const bool is_named = tls_name_of(X509_STORE_CTX_get0_cert(check), &self->peer);
    tls_identity_of(X509_STORE_CTX_get0_cert(check), &self->identity);
    X509_STORE_CTX_set_time(check, 0, (time_t)self->now_s);
    if (X509_verify_cert(check) != 1) {
        self->failure = refusal_of(X509_STORE_CTX_get_error(check));
    } else if (is_named && strcmp(self->peer.cluster, self->cluster) != 0) {
        self->failure = TRANSPORT_REFUSAL_OTHER_CLUSTER;
    } else if (self->peer.kind != TLS_NODE) {
        self->failure = TRANSPORT_REFUSAL_NOT_A_NODE;
    } else if (tls_revoked_has(self->revoked, &self->identity)) {
        self->failure = TRANSPORT_REFUSAL_REVOKED;
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REVOKED);
    } else {
        return 1;
    }
    if (X509_STORE_CTX_get_error(check) == X509_V_OK) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
    }
    char uri[TLS_URI_SIZE];
    char now[TLS_TIME_SIZE];
    (void)snprintf(self->text, sizeof(self->text), "%s; the local time is %s",
                   is_named ? tls_name_format(&self->peer, uri) : "no name",
                   tls_time_format(self->now_s, now));
    return 0;
}

static enum status fail(struct transport_filter *self) {
    const unsigned long error = ERR_peek_last_error();
    const char *reason = ERR_reason_error_string(error);
    if (self->failure == TRANSPORT_REFUSAL_NONE) {
        const bool is_bare = ERR_GET_REASON(error) == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE;
        const bool is_alert = ERR_GET_REASON(error) >= SSL_AD_REASON_OFFSET;
        self->failure = is_bare ? TRANSPORT_REFUSAL_NO_CERTIFICATE : TRANSPORT_REFUSAL_TLS;
        (void)snprintf(self->text, sizeof(self->text), "%s%s",
                       is_alert ? "rejected by the peer: " : "",
                       reason != NULL ? reason : "closed");
    }
    ERR_clear_error();
    return STATUS_CORRUPT;
}

// --- Bytes

static enum status write_records(struct transport_filter *self, struct slice plain) {
    if (self->records >= self->records_max) {
        if (SSL_key_update(self->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) != 1) { return fail(self); }
        self->records = 0;
        self->renewals++;
    }
    size_t written = 0;
    self->records += (uint32_t)(plain.size / RECORD_SIZE + 1);
    return SSL_write_ex(self->ssl, plain.data, plain.size, &written) == 1 ? STATUS_OK : fail(self);
}

static enum status shake(struct transport_filter *self) {
    ERR_clear_error();
    const int rc = SSL_do_handshake(self->ssl);
    if (rc != 1) {
        return SSL_get_error(self->ssl, rc) == SSL_ERROR_WANT_READ ? STATUS_OK : fail(self);
    }
    const enum status st =
        self->held.size > 0 ? write_records(self, buf_slice(&self->held)) : STATUS_OK;
    buf_reset(&self->held);
    return st;
}

static enum status read_records(struct transport_filter *self, struct slice wire,
                                struct buf *out_plain) {
    self->in = wire;
    enum status st = SSL_is_init_finished(self->ssl) ? STATUS_OK : shake(self);
    while (st == STATUS_OK && self->in.size > 0) {
        st = buf_reserve(out_plain, RECORD_SIZE);
        if (st != STATUS_OK) { break; }
        size_t size = 0;
        if (SSL_read_ex(self->ssl, buf_room(out_plain, RECORD_SIZE), RECORD_SIZE, &size) == 1) {
            buf_filled(out_plain, size);
        } else if (!SSL_want_read(self->ssl)) {
            st = fail(self);
        }
    }
    self->in = SLICE_EMPTY;
    return st;
}

enum status transport_filter_open(struct transport_filter *self, struct slice wire,
                                  struct buf *out_plain, struct buf *out_wire) {
    self->out = out_wire;
    self->is_answered = true;
    if (self->mode == MODE_TLS) { return read_records(self, wire, out_plain); }
    if (self->mode == MODE_PLAIN) { return buf_append(out_plain, wire); }
    enum status st = buf_append(&self->held, wire);
    if (st != STATUS_OK || self->held.size < TELLING_SIZE) { return st; }
    struct buf first = self->held;
    buf_init(&self->held, HELD_SIZE_MAX);
    self->mode = first.data[0] == HANDSHAKE_RECORD && first.data[2] != 0 ? MODE_TLS : MODE_PLAIN;
    st = self->mode == MODE_TLS ? read_records(self, buf_slice(&first), out_plain)
                                : buf_append(out_plain, buf_slice(&first));
    buf_deinit(&first);
    return st;
}

enum status transport_filter_seal(struct transport_filter *self, struct slice plain,
                                  struct buf *out_wire) {
    self->out = out_wire;
    ASSERT(self->mode != MODE_UNKNOWN);  // the dialing side sends first
    if (self->mode == MODE_PLAIN) { return buf_append(out_wire, plain); }
    if (SSL_is_init_finished(self->ssl)) { return write_records(self, plain); }
    const enum status st = buf_append(&self->held, plain);
    return st == STATUS_OK ? shake(self) : st;
}

void transport_filter_destroy(struct transport_filter *self) {
    SSL_free(self->ssl);
    buf_deinit(&self->held);
    mem_free(self);
}

// --- Contexts

static SSL_CTX *make_context(const struct tls_set *set) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    ASSERT(context != NULL);
    (void)SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    (void)SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256");
    (void)SSL_CTX_set_num_tickets(context, 0);  // connections last for days
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set1_cert_store(context, set->cas);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify, NULL);
    // tls_set_load has already used this certificate in a handshake.
    (void)SSL_CTX_use_certificate(context, sk_X509_value(set->chain, 0));
    (void)SSL_CTX_use_PrivateKey(context, set->key);
    for (int i = 1; i < sk_X509_num(set->chain); i++) {
        (void)SSL_CTX_add1_chain_cert(context, sk_X509_value(set->chain, i));
    }
    ERR_clear_error();
    return context;
}

static void follow_keeper(struct transport_tls *self) {
    if (self->number == tls_keeper_number(self->keeper)) { return; }
    struct tls_set *set = tls_keeper_get(self->keeper, &self->number);
    SSL_CTX_free(self->context);
    self->context = make_context(set);
    tls_set_unref(set);
}

struct transport_tls *transport_tls_create(struct tls_keeper *keeper, uint32_t records_max) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, make_bio_method);
    struct transport_tls *self = mem_alloc(sizeof(*self));
    self->keeper = keeper;
    self->records_max = records_max != 0 ? records_max : RECORDS_MAX;
    return self;
}

void transport_tls_destroy(struct transport_tls *self) {
    if (self == NULL) { return; }
    SSL_CTX_free(self->context);
    mem_free(self);
}

struct transport_filter *transport_tls_filter(struct transport_tls *self, bool dialled,
                                              int64_t now_s) {
    follow_keeper(self);
    struct transport_filter *filter = mem_alloc(sizeof(*filter));
    *filter = (struct transport_filter){.mode = dialled ? MODE_TLS : MODE_UNKNOWN,
                                        .ssl = SSL_new(self->context),
                                        .cluster = tls_keeper_name(self->keeper)->cluster,
                                        .now_s = now_s,
                                        .revoked = tls_keeper_revoked(self->keeper),
                                        .number = self->number,
                                        .records_max = self->records_max};
    buf_init(&filter->held, HELD_SIZE_MAX);
    BIO *bio = BIO_new(bio_method);
    ASSERT(filter->ssl != NULL && bio != NULL);
    BIO_set_data(bio, filter);
    BIO_set_init(bio, 1);
    SSL_set_bio(filter->ssl, bio, bio);
    (dialled ? SSL_set_connect_state : SSL_set_accept_state)(filter->ssl);
    return filter;
}

// --- Questions

const char *transport_tls_name(const struct transport_filter *self) {
    const bool is_verified = self->mode == MODE_TLS && self->failure == TRANSPORT_REFUSAL_NONE &&
                             self->peer.kind == TLS_NODE && SSL_is_init_finished(self->ssl);
    return is_verified ? self->peer.name : NULL;
}

const struct tls_identity *transport_tls_identity(const struct transport_filter *self) {
    return self->identity.not_before_s != 0 ? &self->identity : NULL;
}

bool transport_tls_is_unanswered(const struct transport_filter *self) {
    return !self->is_answered;
}

enum transport_refusal transport_tls_failure(const struct transport_filter *self,
                                             char out_text[TRANSPORT_TLS_TEXT_SIZE]) {
    memcpy(out_text, self->text, sizeof(self->text));
    return self->failure != TRANSPORT_REFUSAL_NONE ? self->failure : TRANSPORT_REFUSAL_TLS;
}

// Time does not count: a certificate that ends must not part nodes that are connected.
bool transport_tls_is_disowned(struct transport_tls *self, struct transport_filter *filter) {
    follow_keeper(self);
    if (filter->number == self->number || transport_tls_name(filter) == NULL) { return false; }
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    (void)X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(self->context),
                              SSL_get0_peer_certificate(filter->ssl),
                              SSL_get_peer_cert_chain(filter->ssl));
    X509_STORE_CTX_set_flags(check, X509_V_FLAG_NO_CHECK_TIME);
    const bool is_signed = X509_verify_cert(check) == 1;
    X509_STORE_CTX_free(check);
    ERR_clear_error();
    if (is_signed) { filter->number = self->number; }
    return !is_signed;
}

uint32_t transport_tls_renewals(const struct transport_filter *self) {
    return self->renewals;
}
