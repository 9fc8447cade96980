// SPDX-License-Identifier: Apache-2.0
// listeners.h - the addresses of the process's listening sockets, as the kernel has bound them.
// Invariants: each socket is recorded once; without /proc, none is.
// Ownership:  the caller owns the struct, zeroed at first.
// Thread:     the main thread, during startup.
// See:        api/daemon/README.md; tests/cluster/node/config_test.py
#pragma once

#include "dataplane/transport/transport_address.h"

enum { LISTENERS_MAX = 64 };

enum listener_role {
    LISTENER_OTHER,
    LISTENER_PEER,
    LISTENER_RPC,
    LISTENER_ETCD,
    LISTENER_ETCD_HTTP
};

struct listener {
    int fd;
    enum listener_role role;
    char address[TRANSPORT_ADDRESS_SIZE_MAX];
};

struct listeners {
    struct listener items[LISTENERS_MAX];
    uint32_t count;
};

// Assigns `role` to the sockets that have started to listen since the previous call.
void listeners_collect(struct listeners *self, enum listener_role role);
// Gives another role to the sockets on this port that were collected as LISTENER_RPC.
void listeners_reassign(struct listeners *self, uint16_t port, enum listener_role role);
// Logs the peer and client addresses.
void listeners_log(const struct listeners *self);
// Returns an address with that role, preferring IPv4, or NULL.
const char *listeners_address(const struct listeners *self, enum listener_role role);
