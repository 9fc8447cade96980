// SPDX-License-Identifier: Apache-2.0
// Each listener is a grpc_server on the same completion queues. With pollers of their own, the two
// would hand gRPC's single epoll set back and forth, which slows down the calls of both.
#include "api/rpc/listener.h"

#include "api/rpc/rpc_internal.h"
#include "dataplane/base/assert.h"

#include <grpc/grpc_security.h>

#include <string.h>

static enum status bind_port(struct rpc_listener *self, const char *address, struct err *err) {
    grpc_server_credentials *credentials = rpc__credentials(self);
    if (credentials == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the TLS key or certificates are not usable");
    }
    const int port = grpc_server_add_http2_port(self->core, address, credentials);
    grpc_server_credentials_release(credentials);
    if (port <= 0) {
        return err_set(err, STATUS_UNAVAILABLE, "cannot listen on %s for clients", address);
    }
    self->port = (uint16_t)port;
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
