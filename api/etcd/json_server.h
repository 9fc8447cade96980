// SPDX-License-Identifier: Apache-2.0
// json_server.h - the HTTP/1.1 port with etcd's JSON API and probes.
// Invariants: each API request runs as a bridged call of the gRPC listener.
// Ownership:  it borrows everything in its configuration.
// Thread:     its owner's. It serves on a thread of its own.
// See:        api/etcd/README.md "The JSON port"; tests/cluster/etcd/json_test.py
#pragma once

#include "api/rpc/rpc.h"

struct json_server;

struct json_server_config {
    const char *address;
    struct tls_keeper *tls;  // that of the listener
    struct rpc_listener *listener;
    const char *version;
    uint32_t calls_max;  // of the node; determines the number of connections
};

// Binds the address.
NODISCARD enum status json_server_create(const struct json_server_config *config,
                                         struct json_server **out, struct err *err);
uint16_t json_server_port(const struct json_server *self);
void json_server_start(struct json_server *self);
// Gives calls a second to end, and cancels the rest. The loop must still run. NULL is allowed.
void json_server_destroy(struct json_server *self);
