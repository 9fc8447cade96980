// SPDX-License-Identifier: Apache-2.0
// Each connection goes as far as the node's first frame of HTTP/2. A node that refuses a
// certificate closes the connection without an alert, just as one that stops. So a refusal is:
// closed twice with the certificate, and served after each time without it.
#include "api/client/client_internal.h"
#include "api/client/link.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { LC_PROBE_MS = 3000, LC_FRAME_HEAD_SIZE = 9, LC_FRAME_TYPE_AT = 3, LC_FRAME_SETTINGS = 4 };

// The preface of HTTP/2, and empty SETTINGS.
static const char LC_GREETING[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
static const unsigned char LC_ALPN[] = {2, 'h', '2'};

struct lc_visit {
    const struct lc_probe *probe;
    uint64_t until_ns;
    bool silent;
    int fd;
    bool shook_hands;  // of the latest connection
    long verified;     // likewise: X509_V_OK, or what is wrong with the node's certificate
};

// --- Sockets

static bool lc_await(struct lc_visit *self, short events) {
    struct pollfd fds[] = {{.fd = self->fd, .events = events},
                           {.fd = self->probe->stop_fd, .events = POLLIN}};
    int ready = 0;
    do {
        const uint64_t now_ns = lc__now_ns();
        const uint64_t left_ms = now_ns < self->until_ns ? (self->until_ns - now_ns) / 1000000 : 0;
        ready = poll(fds, 2, (int)left_ms);
    } while (ready < 0 && errno == EINTR);
    self->silent = self->silent || ready <= 0 || fds[1].revents != 0;
    return !self->silent;
}

static bool lc_dial_one(struct lc_visit *self, const struct addrinfo *to) {
    self->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (self->fd < 0) { return false; }
    int error = connect(self->fd, to->ai_addr, to->ai_addrlen) == 0 ? 0 : errno;
    socklen_t size = sizeof(error);
    if (error == EINPROGRESS && lc_await(self, POLLOUT)) {
        (void)getsockopt(self->fd, SOL_SOCKET, SO_ERROR, &error, &size);
    }
    if (error != 0) { (void)close(self->fd); }
    return error == 0;
}

struct addrinfo *lc__resolve(const char *address) {
    const char *colon = strrchr(address, ':');
    if (colon == NULL || colon == address) { return NULL; }
    const int bracket = address[0] == '[' && colon[-1] == ']';
    char host[LC_ADDRESS_SIZE];
    (void)snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - 2 * bracket,
                   address + bracket);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *places = NULL;
    return getaddrinfo(host, colon + 1, &hints, &places) == 0 ? places : NULL;
}

static bool lc_serves_plain(struct lc_visit *self) {
    uint8_t head[LC_FRAME_HEAD_SIZE];
    return send(self->fd, LC_GREETING, sizeof(LC_GREETING) - 1, MSG_NOSIGNAL) > 0 &&
           lc_await(self, POLLIN) && recv(self->fd, head, sizeof(head), 0) == sizeof(head) &&
           head[0] == 0 && head[LC_FRAME_TYPE_AT] == LC_FRAME_SETTINGS;
}

// --- TLS

static bool lc_trust(SSL_CTX *context, const struct tls_set *set) {
    SSL_CTX_set1_cert_store(context, set->cas);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    return X509_VERIFY_PARAM_set1_host(SSL_CTX_get0_param(context), TLS_HOST, 0) == 1;
}

static bool lc_show(SSL_CTX *context, const struct tls_set *set) {
    X509 *own = sk_X509_value(set->chain, 0);
    bool good = SSL_CTX_use_cert_and_key(context, own, set->key, NULL, 1) == 1;
    for (int i = 1; good && i < sk_X509_num(set->chain); i++) {
        good = SSL_CTX_add1_chain_cert(context, sk_X509_value(set->chain, i)) == 1;
    }
    return good;
}

// Returns whether a call of OpenSSL with this result is to be made again.
static bool lc_again(struct lc_visit *self, const SSL *ssl, int result) {
    const int error = SSL_get_error(ssl, result);
    return (error == SSL_ERROR_WANT_READ && lc_await(self, POLLIN)) ||
           (error == SSL_ERROR_WANT_WRITE && lc_await(self, POLLOUT));
}

static bool lc_talk(struct lc_visit *self, SSL *ssl) {
    uint8_t head[LC_FRAME_HEAD_SIZE];
    int result = 0;
    ERR_clear_error();
    while ((result = SSL_connect(ssl)) <= 0 && lc_again(self, ssl, result)) {}
    self->verified = SSL_get_verify_result(ssl);
    self->shook_hands = result > 0;
    if (result <= 0 || SSL_write(ssl, LC_GREETING, sizeof(LC_GREETING) - 1) <= 0) { return false; }
    while ((result = SSL_read(ssl, head, sizeof(head))) <= 0 && lc_again(self, ssl, result)) {}
    return result == sizeof(head) && head[LC_FRAME_TYPE_AT] == LC_FRAME_SETTINGS;
}

static bool lc_serves_tls(struct lc_visit *self, bool shows_certificate) {
    const struct tls_set *set = self->probe->set;
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    const bool ready = context != NULL && (set == NULL || lc_trust(context, set)) &&
                       (set == NULL || !shows_certificate || lc_show(context, set));
    SSL *ssl = ready ? SSL_new(context) : NULL;
    const bool served = ssl != NULL && SSL_set_fd(ssl, self->fd) == 1 &&
                        SSL_set_alpn_protos(ssl, LC_ALPN, sizeof(LC_ALPN)) == 0 &&
                        SSL_set_tlsext_host_name(ssl, TLS_HOST) == 1 && lc_talk(self, ssl);
    SSL_free(ssl);
    SSL_CTX_free(context);
    return served;
}

// --- Findings

enum lc_manner { LC_IN_PLAIN, LC_NAMELESS, LC_BY_CERTIFICATE };

// Returns whether the node answers a new connection of this manner.
static bool lc_serves(struct lc_visit *self, const struct addrinfo *to, enum lc_manner manner) {
    if (self->silent || !lc_dial_one(self, to)) { return false; }
    const bool served = manner == LC_IN_PLAIN ? lc_serves_plain(self)
                                              : lc_serves_tls(self, manner == LC_BY_CERTIFICATE);
    (void)close(self->fd);
    return served;
}

static const char *lc_fault_of(long verified) {
    switch (verified) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        return "it is not signed by any CA in ca.crt";
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return "it or its CA has expired, according to this machine's clock";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return "it or its CA is not valid yet, according to this machine's clock";
    case X509_V_ERR_HOSTNAME_MISMATCH:
        return "it lacks the name " TLS_HOST;
    default:
        return X509_verify_cert_error_string(verified);
    }
}

static enum lc_finding lc_examine(struct lc_visit *self, const struct addrinfo *to,
                                  struct err *why) {
    const struct tls_set *set = self->probe->set;
    const bool named = set != NULL && set->certificate_pem != NULL;
    if (lc_serves(self, to, named ? LC_BY_CERTIFICATE : LC_NAMELESS)) { return LC_FOUND_TLS; }
    if (set != NULL && self->verified != X509_V_OK) {
        (void)err_set(why, STATUS_UNAUTHENTICATED, "the node's certificate was rejected: %s",
                      lc_fault_of(self->verified));
        return LC_FOUND_UNTRUSTED;
    }
    if (!self->shook_hands && lc_serves(self, to, LC_IN_PLAIN)) { return LC_FOUND_PLAIN; }
    if (!named || !lc_serves(self, to, LC_NAMELESS)) { return LC_FOUND_ABSENT; }
    if (lc_serves(self, to, LC_BY_CERTIFICATE)) { return LC_FOUND_TLS; }
    // A node that has stopped just now has refused nothing.
    if (!lc_serves(self, to, LC_NAMELESS)) { return LC_FOUND_ABSENT; }
    (void)err_set(why, STATUS_UNAUTHENTICATED, "the node rejected your certificate, which %s",
                  time(NULL) > set->expires_s ? "has expired"
                                              : "was issued by a CA that the node does not trust, "
                                                "or is not valid according to the node's clock");
    return LC_FOUND_REFUSED;
}

enum lc_finding lc__probe(const struct lc_probe *probe, struct err *why) {
    struct addrinfo *places = lc__resolve(probe->address);
    if (places == NULL) { return LC_FOUND_ABSENT; }
    const uint64_t until_ns = lc__now_ns() + LC_PROBE_MS * UINT64_C(1000000);
    enum lc_finding finding = LC_FOUND_ABSENT;
    for (const struct addrinfo *to = places; to != NULL && finding == LC_FOUND_ABSENT;
         to = to->ai_next) {
        struct lc_visit visit = {.probe = probe, .until_ns = until_ns, .verified = X509_V_OK};
        finding = lc_examine(&visit, to, why);
        if (finding == LC_FOUND_ABSENT && visit.silent) { finding = LC_FOUND_SILENT; }
    }
    freeaddrinfo(places);
    return finding;
}
