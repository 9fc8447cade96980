// SPDX-License-Identifier: Apache-2.0
// The thread and the connections. libmicrohttpd does not watch a suspended connection, so this file
// does: a lock waiter that hangs up must leave the queue.
#include "api/etcd/json_internal.h"
#include "api/http/http.h"
#include "api/rpc/setup.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/metrics.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
    CALLS_PER_CONNECTION = 3,  // in terms of memory
    CONNECTIONS_MIN = 16,
    CONNECTIONS_SPARE = 64,  // accepted while those that they replace are closing
    CONNECTION_MEMORY_SIZE = 16 << 10,
    EVENTS_MAX = 64,
    SWEEP_MS = 500,
    STOP_POLL_MS = 5,
    SPINS_PER_MS = 16,
    SPIN_WAIT_MS_MAX = 10,
};
#define SECOND_NS UINT64_C(1000000000)

// --- Connections ---

void json__allow(struct json_connection *connection, uint32_t seconds) {
    connection->deadline_ns = loop_monotonic_ns() + seconds * SECOND_NS;
    connection->server->spin_count = 0;
    if (connection->next == NULL) { return; }
    DL_DELETE(connection->server->connections, connection);
    DL_APPEND(connection->server->connections, connection);
}

static void resume(struct json_connection *connection) {
    if (!connection->is_suspended) { return; }
    connection->is_suspended = false;
    (void)epoll_ctl(connection->server->epoll_fd, EPOLL_CTL_DEL, connection->fd, NULL);
    MHD_resume_connection(connection->handle);
}

// The library then closes the descriptor.
static void drop(struct json_connection *connection) {
    connection->is_dropped = true;
    (void)shutdown(connection->fd, SHUT_RDWR);
    resume(connection);
}

void json__suspend(struct json_connection *connection, bool until_writable) {
    struct epoll_event event = {EPOLLRDHUP | (until_writable ? EPOLLOUT : 0), {.ptr = connection}};
    if (connection->is_suspended) { return; }
    if (epoll_ctl(connection->server->epoll_fd, EPOLL_CTL_ADD, connection->fd, &event) != 0) {
        drop(connection);
        return;
    }
    if (!until_writable) { connection->deadline_ns = UINT64_MAX; }
    connection->is_suspended = true;
    MHD_suspend_connection(connection->handle);
}

// Idle and slow connections must not lock other clients out.
static void drop_least_active(const struct json_server *self) {
    for (struct json_connection *it = self->connections; it != NULL; it = it->next) {
        const struct json_exchange *exchange = it->exchange;
        if (!it->is_dropped && (exchange == NULL || !exchange->is_running)) {
            drop(it);
            return;
        }
    }
}

// Like the gRPC port, it notices a vanished client after 80 s.
static void keep_alive(int fd) {
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){60}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){5}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){80000}, sizeof(int));
}

static struct json_connection *connection_create(struct json_server *self,
                                                 struct MHD_Connection *handle) {
    struct json_connection *connection = mem_alloc(sizeof(*connection));
    char remote[TRANSPORT_ADDRESS_SIZE_MAX];
    connection->server = self;
    connection->handle = handle;
    connection->fd = MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    transport_address_format(
        MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr, remote);
    (void)snprintf(connection->client.remote, RPC_REMOTE_SIZE, "%.*s", RPC_REMOTE_SIZE - 1, remote);
    keep_alive(connection->fd);
    if (self->config.tls != NULL) {
        connection->session =
            MHD_get_connection_info(handle, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
        connection->credentials =
            json_tls_attach(self->config.tls, &self->credentials, connection->session);
    }
    DL_APPEND(self->connections, connection);
    json__allow(connection, JSON_FIRST_REQUEST_S);
    if (++self->connection_count > self->connection_count_max) { drop_least_active(self); }
    return connection;
}

static void on_connection(void *ctx, struct MHD_Connection *handle, void **state,
                          enum MHD_ConnectionNotificationCode code) {
    struct json_server *self = ctx;
    struct json_connection *connection = *state;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *state = connection_create(self, handle);
    } else if (connection != NULL) {
        ASSERT(!connection->is_suspended);
        if (connection->exchange != NULL) { json__end(connection->exchange); }
        DL_DELETE(self->connections, connection);
        self->connection_count--;
        json_credentials_unref(connection->credentials);
        bytes_unref(connection->client.chain);
        mem_free(connection);
    }
    metrics_set(METRIC_json_connections, NULL, self->connection_count);
}

// --- Requests ---

static struct json_connection *connection_of(struct MHD_Connection *handle) {
    return MHD_get_connection_info(handle, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

// It is called for the headers, for each piece of the body, and then until it responds.
// lint: allow parameters: the library's callback
static enum MHD_Result on_request(void *ctx, struct MHD_Connection *handle, const char *path,
                                  const char *verb, const char *version, const char *piece,
                                  size_t *piece_size, void **state) {
    struct json_connection *connection = connection_of(handle);
    struct json_exchange *exchange = *state;
    (void)ctx;
    if (json__is_gone(connection)) { return MHD_NO; }
    if (exchange == NULL) {
        json__allow(connection, JSON_TRANSFER_S);
        exchange = json__begin(connection, verb, path);
        exchange->is_chunked = strcmp(version, MHD_HTTP_VERSION_1_1) == 0;
        *state = exchange;
        return json__refuses_body(exchange) ? json__respond(exchange) : MHD_YES;
    }
    if (*piece_size > 0) {
        json__receive(exchange, slice_make(piece, *piece_size));
        *piece_size = 0;
        connection->server->spin_count = 0;
        return MHD_YES;
    }
    json__start(exchange);
    return json__respond(exchange);
}

static void on_completed(void *ctx, struct MHD_Connection *handle, void **state,
                         enum MHD_RequestTerminationCode code) {
    (void)ctx, (void)code;
    if (*state != NULL) { json__end(*state); }
    *state = NULL;
    json__allow(connection_of(handle), JSON_IDLE_S);
}

void json__on_changed(void *exchange) {
    struct json_exchange *self = exchange;
    struct json_server *server = self->server;
    if (atomic_exchange(&self->is_ready, true)) { return; }
    rpc_call_ref(self->call);
    struct json_exchange *head = atomic_load(&server->ready);
    do {
        self->next_ready = head;
    } while (!atomic_compare_exchange_weak(&server->ready, &head, self));
    if (head == NULL) { (void)eventfd_write(server->wake_fd, 1); }
}

// --- The thread ---

static void take_ready(struct json_server *self) {
    eventfd_t count = 0;
    (void)eventfd_read(self->wake_fd, &count);
    struct json_exchange *next = atomic_exchange(&self->ready, NULL);
    while (next != NULL) {
        struct json_exchange *exchange = next;
        next = exchange->next_ready;
        atomic_store(&exchange->is_ready, false);
        if (exchange->connection != NULL) {
            json__feed(exchange);
            resume(exchange->connection);
        }
        rpc_call_unref(exchange->call);
    }
}

// libmicrohttpd 0.9.75 keeps asking for another turn while a TLS handshake waits for the client.
// So turns without progress slow down. New input still ends the wait.
static int wait_ms_of(struct json_server *self, uint32_t wait_ms_max) {
    MHD_UNSIGNED_LONG_LONG wait_ms = wait_ms_max;
    if (self->daemon != NULL) { (void)MHD_get_timeout(self->daemon, &wait_ms); }
    if (wait_ms == 0) { wait_ms = min_u64(self->spin_count++ / SPINS_PER_MS, SPIN_WAIT_MS_MAX); }
    return (int)min_u64(wait_ms, wait_ms_max);
}

static void turn(struct json_server *self, uint32_t wait_ms_max) {
    struct epoll_event events[EVENTS_MAX];
    const int count = epoll_wait(self->epoll_fd, events, EVENTS_MAX, wait_ms_of(self, wait_ms_max));
    if (count > 0) { self->spin_count = 0; }
    for (int i = 0; i < count; i++) {
        if (events[i].data.ptr == NULL) { continue; }
        if (events[i].events == EPOLLOUT) {
            resume(events[i].data.ptr);
        } else {
            drop(events[i].data.ptr);
        }
    }
    take_ready(self);
    if (self->daemon != NULL) { (void)MHD_run(self->daemon); }
}

static void drop_overdue(const struct json_server *self, uint64_t now_ns) {
    for (struct json_connection *it = self->connections; it != NULL; it = it->next) {
        if (it->deadline_ns <= now_ns) { drop(it); }
    }
}

static void *serve(void *ctx) {
    struct json_server *self = ctx;
    uint64_t sweep_ns = 0;
    (void)pthread_setname_np(pthread_self(), "etcd-json");
    while (!atomic_load(&self->is_stopping)) {
        turn(self, SWEEP_MS);
        const uint64_t now_ns = loop_monotonic_ns();
        if (now_ns < sweep_ns) { continue; }
        sweep_ns = now_ns + SWEEP_MS * (SECOND_NS / 1000);
        drop_overdue(self, now_ns);
    }
    const uint64_t end_ns = loop_monotonic_ns() + SECOND_NS;
    while (atomic_load(&self->call_count) > 0 && loop_monotonic_ns() < end_ns) {
        turn(self, STOP_POLL_MS);
    }
    self->is_closing = true;
    drop_overdue(self, UINT64_MAX);
    turn(self, 0);
    return NULL;
}

// --- Start and stop ---

// The library demands a certificate here, although each connection gets the current one.
static struct MHD_Daemon *create_daemon(struct json_server *self, int fd) {
    struct MHD_OptionItem tls[4] = {{.option = MHD_OPTION_END}};
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME;
    uint64_t number = 0;
    struct tls_set *set =
        self->config.tls != NULL ? tls_keeper_get(self->config.tls, &number) : NULL;
    if (set != NULL) {
        flags |= MHD_USE_TLS;
        tls[0] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_MEM_CERT, 0, set->certificate_pem};
        tls[1] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_MEM_KEY, 0, set->key_pem};
        tls[2] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_PRIORITIES, 0,
                                         "PFS:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-SHA1"};
    }
    struct MHD_Daemon *daemon = MHD_start_daemon(
        flags, 0, NULL, NULL, on_request, self, MHD_OPTION_LISTEN_SOCKET, fd,
        MHD_OPTION_CONNECTION_LIMIT, self->connection_count_max + CONNECTIONS_SPARE,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_MEMORY_SIZE,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, self, MHD_OPTION_NOTIFY_COMPLETED,
        on_completed, self, MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
    tls_set_unref(set);
    return daemon;
}

enum status json_server_create(const struct json_server_config *config, struct json_server **out,
                               struct err *err) {
    char bound[TRANSPORT_ADDRESS_SIZE_MAX];
    struct transport_address address;
    int fd = -1;
    enum status st = http_open(config->address, &fd, bound, err);
    if (st != STATUS_OK) { return st; }
    st = transport_address_parse(bound, &address);
    ASSERT(st == STATUS_OK);
    struct json_server *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->port = address.port;
    self->connection_count_max =
        (uint32_t)max_u64(config->calls_max / CALLS_PER_CONNECTION, CONNECTIONS_MIN);
    self->streams.capacity = self->connection_count_max - self->connection_count_max / 4;
    self->daemon = create_daemon(self, fd);
    if (self->daemon == NULL) {
        mem_free(self);
        return err_set(
            err, STATUS_IO,
            "cannot serve %s: the certificate is not usable, or file descriptors ran out", bound);
    }
    self->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    self->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    const int library_fd = MHD_get_daemon_info(self->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    struct epoll_event event = {.events = EPOLLIN};
    if (epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, self->wake_fd, &event) != 0 ||
        epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, library_fd, &event) != 0) {
        FATAL("cannot serve %s: out of memory or file descriptors", bound);
    }
    rpc_mark_client_port(self->port);
    *out = self;
    return STATUS_OK;
}

uint16_t json_server_port(const struct json_server *self) {
    return self->port;
}

void json_server_start(struct json_server *self) {
    self->is_started = true;
    if (pthread_create(&self->thread, NULL, serve, self) != 0) {
        FATAL("cannot start the thread of listen.etcd_http");
    }
}

void json_server_destroy(struct json_server *self) {
    if (self == NULL) { return; }
    atomic_store(&self->is_stopping, true);
    (void)eventfd_write(self->wake_fd, 1);
    if (self->is_started) { (void)pthread_join(self->thread, NULL); }
    MHD_stop_daemon(self->daemon);
    self->daemon = NULL;
    while (atomic_load(&self->call_count) > 0) {
        turn(self, STOP_POLL_MS);
    }
    rpc_unmark_client_port(self->port);
    json_credentials_unref(self->credentials);
    fair_pool_deinit(&self->streams);
    (void)close(self->wake_fd);
    (void)close(self->epoll_fd);
    mem_free(self);
}
