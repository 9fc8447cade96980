// SPDX-License-Identifier: Apache-2.0
// Asks a port for its certificate. A server presents it before it verifies the client's, so the
// caller needs none.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int64_t now_ms(void) {
    return (int64_t)system_time_ns(CLOCK_MONOTONIC) / 1000000;
}

static bool is_ready(int fd, short events, int64_t deadline_ms) {
    const int64_t left = deadline_ms - now_ms();
    struct pollfd entry = {.fd = fd, .events = events};
    return left > 0 && poll(&entry, 1, left < INT_MAX ? (int)left : INT_MAX) > 0;
}

static enum status resolve(const char *address, struct addrinfo **out, struct err *err) {
    const char *colon = strrchr(address, ':');
    const char *port = colon != NULL ? colon + 1 : "";
    const long number = port[strspn(port, "0123456789")] == '\0' ? strtol(port, NULL, 10) : 0;
    if (colon == NULL || colon == address || colon - address >= NI_MAXHOST || number < 1 ||
        number > UINT16_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "\"%.120s\" is not a directory, a file or a HOST:PORT address", address);
    }
    const int bracket = address[0] == '[' && colon[-1] == ']';
    char host[NI_MAXHOST];
    (void)snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - 2 * bracket,
                   address + bracket);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    const int code = getaddrinfo(host, port, &hints, out);
    if (code == 0) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "%.160s: %s", address, gai_strerror(code));
}

// Returns a connected socket, or minus an errno.
static int dial(const struct addrinfo *to, int64_t deadline_ms) {
    const int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) { return -errno; }
    int code = connect(fd, to->ai_addr, to->ai_addrlen) == 0 ? 0 : errno;
    if (code == EINPROGRESS) {
        socklen_t size = sizeof(code);
        code = ETIMEDOUT;
        if (is_ready(fd, POLLOUT, deadline_ms)) {
            (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &size);
        }
    }
    if (code == 0) { return fd; }
    (void)close(fd);
    return -code;
}

// Returns false when the time is over, true when the handshake is: done or failed.
static bool shake_hands(SSL *ssl, int fd, int64_t deadline_ms) {
    for (;;) {
        const int want = SSL_get_error(ssl, SSL_connect(ssl));
        if (want != SSL_ERROR_WANT_READ && want != SSL_ERROR_WANT_WRITE) { return true; }
        if (!is_ready(fd, want == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT, deadline_ms)) {
            return false;
        }
    }
}

enum status cert_fetch(const char *address, int64_t now_s, uint32_t timeout_ms,
                       struct cert_list *out, struct err *err) {
    const int64_t deadline_ms = now_ms() + timeout_ms;
    struct addrinfo *all = NULL;
    enum status st = resolve(address, &all, err);
    if (st != STATUS_OK) { return st; }
    int fd = -EHOSTUNREACH;
    for (const struct addrinfo *it = all; it != NULL && fd < 0; it = it->ai_next) {
        fd = dial(it, deadline_ms);
    }
    freeaddrinfo(all);
    if (fd < 0) { return err_set(err, STATUS_UNAVAILABLE, "%.160s: %s", address, strerror(-fd)); }
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    const bool made = ssl != NULL && SSL_set_fd(ssl, fd) == 1 &&
                      SSL_set_alpn_protos(ssl, (const unsigned char *)"\2h2", 3) == 0;
    ASSERT(made);
    const bool in_time = shake_hands(ssl, fd, deadline_ms);
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        (void)cert__list_add(out, sk_X509_value(chain, i), address, now_s);
    }
    if (sk_X509_num(chain) <= 0) {
        st = err_set(err, in_time ? STATUS_FAILED_PRECONDITION : STATUS_DEADLINE_EXCEEDED,
                     "%.160s %s", address,
                     in_time ? "does not use TLS; set tls.dir on the node to enable it"
                             : "did not complete the TLS handshake in time");
    }
    SSL_free(ssl);
    SSL_CTX_free(context);
    ERR_clear_error();
    (void)close(fd);
    return st;
}
