// SPDX-License-Identifier: Apache-2.0
// http.h - a small HTTP server for metrics and probes.
// See:        api/http/README.md; tests/cluster/monitoring/metrics_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"
#include "dataplane/transport/transport_address.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

// --- Serving GET and HEAD of a few pages, without TLS ---
// Invariants: at most 64 connections, 16 of one address; each serves one request, and is closed
//             after 5 s of silence or 10 s in all.
// Ownership:  the server owns its socket and thread; pages and ctx are borrowed until http_stop.
// Thread:     start and stop: the owner. Pages are written on the server's thread, one at a time.

struct http_server;

struct http_page {
    const char *path;
    const char *content_type;
    // Appends the body. Returns true for status 200, false for 503.
    bool (*write)(void *ctx, struct buf *body);
    // The page needs this query parameter, and must precede one with the same path. NULL = none.
    const char *parameter;
};

struct http_config {
    const char *address;  // "host:port"; port 0 = any free one; a name stands for its first address
    const struct http_page *pages;
    uint32_t page_count;
    void *ctx;
};

// STATUS_INVALID_ARGUMENT, or STATUS_IO when the address cannot be had; err names it.
NODISCARD enum status http_start(const struct http_config *config, struct http_server **out,
                                 struct err *err);
// Returns "host:port" as bound.
const char *http_address(const struct http_server *self);
// Closes all connections and frees the server. NULL is allowed.
void http_stop(struct http_server *self);

// Opens a listening socket at "host:port", also for other servers, and writes the bound address.
NODISCARD enum status http_open(const char *text, int *out_fd,
                                char out_address[TRANSPORT_ADDRESS_SIZE_MAX], struct err *err);

// --- The listening socket, also for other HTTP servers ---
// Invariants: the socket is non-blocking, and is closed on exec.
// Ownership:  the caller closes it.
// Thread:     any.

// Returns the socket and replaces `address` with the one bound, or returns -1 with errno set.
static inline int http_listen(struct sockaddr *address, socklen_t size) {
    const int fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) { return -1; }
    const int yes = 1;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    if (address->sa_family == AF_INET6) {
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
    }
    if (bind(fd, address, size) != 0 || listen(fd, SOMAXCONN) != 0 ||
        getsockname(fd, address, &size) != 0) {
        const int error = errno;
        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}
