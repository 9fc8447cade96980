// SPDX-License-Identifier: Apache-2.0
// libmicrohttpd parses; the thread is ours, because the library knows only a time-out for silence.
// One byte a second would keep a connection for ever, and four addresses could starve the probes.
#include "api/http/http.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "dataplane/loop/clock.h"
#include "dataplane/transport/transport_address.h"

#include <microhttpd.h>

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
    CONNECTIONS_MAX = 64,
    CONNECTIONS_OF_ADDRESS_MAX = 16,
    IDLE_S = 5,
    SWEEP_MS = 500,
    BODY_SIZE_MAX = 16 << 20,
};
#define LIFE_NS UINT64_C(10000000000)
static const char PLAIN_TEXT[] = "text/plain; charset=utf-8";

struct connection {
    int fd;
    uint64_t opened_ns;
    struct connection *prev, *next;
};

struct http_server {
    struct http_config config;
    struct MHD_Daemon *daemon;
    struct connection *connections;
    int stop_fd;
    pthread_t thread;
    char address[TRANSPORT_ADDRESS_SIZE_MAX];
};

// --- Requests

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned code, const char *type,
                               struct slice body) {
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body.size, (void *)body.data, MHD_RESPMEM_MUST_COPY);
    if (response == NULL) { return MHD_NO; }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    // A client that kept its connection would lose it in the middle of a later request.
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
    if (code == MHD_HTTP_METHOD_NOT_ALLOWED) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    }
    const enum MHD_Result result = MHD_queue_response(connection, code, response);
    MHD_destroy_response(response);
    return result;
}

static bool has_parameter(struct MHD_Connection *connection, const char *name) {
    return MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, name, strlen(name),
                                         NULL, NULL) == MHD_YES;
}

static const struct http_page *find_page(const struct http_server *self,
                                         struct MHD_Connection *connection, const char *path) {
    for (uint32_t i = 0; i < self->config.page_count; i++) {
        const struct http_page *page = &self->config.pages[i];
        if (strcmp(page->path, path) == 0 &&
            (page->parameter == NULL || has_parameter(connection, page->parameter))) {
            return page;
        }
    }
    return NULL;
}

static void list_pages(const struct http_server *self, struct buf *body) {
    enum status st = buf_append(body, SLICE_LITERAL("no such page; this port has"));
    for (uint32_t i = 0; i < self->config.page_count && st == STATUS_OK; i++) {
        if (self->config.pages[i].parameter != NULL) { continue; }
        st = buf_append(body, SLICE_LITERAL(" "));
        if (st == STATUS_OK) {
            st = buf_append(body, slice_from_string(self->config.pages[i].path));
        }
    }
    if (st != STATUS_OK || buf_append(body, SLICE_LITERAL("\n")) != STATUS_OK) { buf_reset(body); }
}

// lint: allow parameters: the library's callback
static enum MHD_Result on_request(void *ctx, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_size,  // NOLINT(readability-non-const-parameter)
                                  void **state) {
    (void)version, (void)upload, (void)upload_size, (void)state;
    const struct http_server *self = ctx;
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return respond(connection, MHD_HTTP_METHOD_NOT_ALLOWED, PLAIN_TEXT,
                       SLICE_LITERAL("only GET and HEAD\n"));
    }
    const struct http_page *page = find_page(self, connection, path);
    unsigned code = MHD_HTTP_NOT_FOUND;
    struct buf body;
    buf_init(&body, BODY_SIZE_MAX);
    if (page != NULL) {
        code = page->write(self->config.ctx, &body) ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
    } else {
        list_pages(self, &body);
    }
    const enum MHD_Result result =
        respond(connection, code, page != NULL ? page->content_type : PLAIN_TEXT, buf_slice(&body));
    buf_deinit(&body);
    return result;
}

// --- Connections

static void on_connection(void *ctx, struct MHD_Connection *handle, void **state,
                          enum MHD_ConnectionNotificationCode code) {
    struct http_server *self = ctx;
    struct connection *connection = *state;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        connection = mem_alloc(sizeof(*connection));
        connection->fd =
            MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        connection->opened_ns = loop_monotonic_ns();
        DL_APPEND(self->connections, connection);
        *state = connection;
    } else if (connection != NULL) {
        DL_DELETE(self->connections, connection);
        mem_free(connection);
    }
}

// The library sees the end of the stream, and closes the descriptor.
static void end_old_connections(const struct http_server *self) {
    const uint64_t now = loop_monotonic_ns();
    for (const struct connection *at = self->connections;
         at != NULL && now - at->opened_ns >= LIFE_NS; at = at->next) {
        (void)shutdown(at->fd, SHUT_RDWR);
    }
}

static void *serve(void *ctx) {
    struct http_server *self = ctx;
    struct pollfd fds[] = {
        {self->stop_fd, POLLIN, 0},
        {MHD_get_daemon_info(self->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd, POLLIN, 0},
    };
    (void)pthread_setname_np(pthread_self(), "http");
    while (fds[0].revents == 0) {
        end_old_connections(self);
        (void)MHD_run(self->daemon);
        MHD_UNSIGNED_LONG_LONG wait_ms = SWEEP_MS;
        (void)MHD_get_timeout(self->daemon, &wait_ms);
        (void)poll(fds, 2, wait_ms < SWEEP_MS ? (int)wait_ms : SWEEP_MS);
    }
    return NULL;
}

// --- Start and stop

enum status http_open(const char *text, int *out_fd, char out_address[TRANSPORT_ADDRESS_SIZE_MAX],
                      struct err *err) {
    struct transport_address address;
    if (transport_address_parse(text, &address) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "\"%s\" is not host:port", text);
    }
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    const int error = getaddrinfo(address.host, NULL, &hints, &found);
    if (error != 0) {
        return err_set(err, STATUS_IO, "listen on %s: %s", text, gai_strerror(error));
    }
    transport_address_set_port(found->ai_addr, address.port);
    *out_fd = http_listen(found->ai_addr, found->ai_addrlen);
    if (*out_fd < 0 && errno == EAFNOSUPPORT && transport_address_is_any(found->ai_addr)) {
        // The kernel has no IPv6.
        const struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(address.port)};
        *out_fd = http_listen(memcpy(found->ai_addr, &any, sizeof(any)), sizeof(any));
    }
    if (*out_fd >= 0) { transport_address_format(found->ai_addr, out_address); }
    const enum status st = *out_fd >= 0
                               ? STATUS_OK
                               : err_set(err, STATUS_IO, "listen on %s: %s", text, strerror(errno));
    freeaddrinfo(found);
    return st;
}

enum status http_start(const struct http_config *config, struct http_server **out,
                       struct err *err) {
    struct http_server *self = mem_alloc(sizeof(*self));
    int fd = -1;
    self->config = *config;
    const enum status st = http_open(config->address, &fd, self->address, err);
    if (st != STATUS_OK) {
        mem_free(self);
        return st;
    }
    self->daemon = MHD_start_daemon(
        MHD_USE_EPOLL, 0, NULL, NULL, on_request, self, MHD_OPTION_LISTEN_SOCKET, fd,
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX, MHD_OPTION_PER_IP_CONNECTION_LIMIT,
        (unsigned)CONNECTIONS_OF_ADDRESS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, self, MHD_OPTION_END);
    self->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (self->daemon == NULL || self->stop_fd < 0 ||
        pthread_create(&self->thread, NULL, serve, self) != 0) {
        FATAL("cannot serve HTTP on %s: out of memory, file descriptors or threads", self->address);
    }
    *out = self;
    return STATUS_OK;
}

const char *http_address(const struct http_server *self) {
    return self->address;
}

void http_stop(struct http_server *self) {
    if (self == NULL) { return; }
    (void)eventfd_write(self->stop_fd, 1);
    (void)pthread_join(self->thread, NULL);
    MHD_stop_daemon(self->daemon);
    (void)close(self->stop_fd);
    mem_free(self);
}
