// SPDX-License-Identifier: Apache-2.0
// Each listener is a grpc_server on the same completion queues. With pollers of their own, the two
// would hand gRPC's single epoll set back and forth, which slows down the calls of both.
#include "api/rpc/rpc_internal.h"
#include "api/rpc/setup.h"
#include "dataplane/base/assert.h"
#include "dataplane/transport/transport_address.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static void bind_socket(struct rpc_listener *self, const struct addrinfo *to, uint16_t port) {
    char host[NI_MAXHOST];
    char address[NI_MAXHOST + sizeof("[]:65535")];
    if (getnameinfo(to->ai_addr, to->ai_addrlen, host, sizeof(host), NULL, 0, NI_NUMERICHOST) !=
        0) {
        return;
    }
    (void)snprintf(address, sizeof(address), to->ai_family == AF_INET6 ? "[%s]:%u" : "%s:%u", host,
                   port);
    const int bound = rpc__add_port(self->core, address, self->config.tls);
    if (bound > 0) { self->port = (uint16_t)bound; }
}

// gRPC does not say why it cannot listen, so this tries the same.
static const char *why_not_bound(const struct addrinfo *to, uint16_t port) {
    union {
        struct sockaddr_in6 v6;
        struct sockaddr_in v4;
        struct sockaddr any;
    } address = {0};
    memcpy(&address, to->ai_addr, to->ai_addrlen);
    *(to->ai_family == AF_INET6 ? &address.v6.sin6_port : &address.v4.sin_port) = htons(port);
    const int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) { return strerrordesc_np(errno); }
    const char *why =
        bind(fd, &address.any, to->ai_addrlen) != 0 ? strerrordesc_np(errno) : "gRPC has refused";
    (void)close(fd);
    return why;
}

// Newer versions of gRPC would bypass the system's resolver. As in gRPC, one success is enough.
static enum status bind_port(struct rpc_listener *self, const char *text, struct err *err) {
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct transport_address address;
    struct addrinfo *all = NULL;
    const char *why = "the name does not resolve";
    if (transport_address_parse(text, &address) == STATUS_OK &&
        getaddrinfo(address.host, NULL, &hints, &all) == 0) {
        for (const struct addrinfo *it = all; it != NULL; it = it->ai_next) {
            bind_socket(self, it, self->port != 0 ? self->port : address.port);
        }
        if (all != NULL && self->port == 0) { why = why_not_bound(all, address.port); }
        freeaddrinfo(all);
    }
    if (self->port == 0) {
        return err_set(err, STATUS_UNAVAILABLE, "cannot listen on %s for clients: %s", text, why);
    }
    rpc_mark_client_port(self->port);
    return STATUS_OK;
}

enum status rpc_listener_create(struct rpc_server *server, const struct rpc_listener_config *config,
                                struct rpc_listener **out, struct err *err) {
    ASSERT(server->listener_count < RPC_LISTENERS_MAX);
    ASSERT_IF(config->tls != NULL, server->config.tls != NULL);
    struct rpc_listener *self = &server->listeners[server->listener_count++];
    self->server = server;
    self->config = *config;
    self->config.address = NULL;
    grpc_arg args[RPC_ARGS_MAX];
    const grpc_channel_args channel_args = {rpc__server_args(self, args), args};
    self->core = grpc_server_create(&channel_args, NULL);
    ASSERT(self->core != NULL);
    for (uint32_t i = 0; i < server->config.poller_count; i++) {
        grpc_server_register_completion_queue(self->core, server->pollers[i].cq, NULL);
    }
    const enum status st =
        config->address != NULL ? bind_port(self, config->address, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    rpc__health_register(self);
    *out = self;
    return STATUS_OK;
}

uint16_t rpc_listener_port(const struct rpc_listener *self) {
    return self->port;
}

struct rpc_slot *rpc__listener_method(const struct rpc_listener *self, const char *path) {
    for (uint32_t i = 0; i < self->server->slot_count; i++) {
        struct rpc_slot *slot = self->server->slots[i];
        if (slot->method.listener == self && strcmp(slot->method.path, path) == 0) { return slot; }
    }
    FATAL("no method %s", path);
}
