// SPDX-License-Identifier: Apache-2.0
// relay.h - forwards TCP connections on loopback, and delays their bytes.
// Invariants: it listens on and dials 127.0.0.1 only; bytes keep their order and are never early.
// Ownership:  the configuration is borrowed until relay_run returns; the caller ignores SIGPIPE.
// Thread:     the caller's; it takes SIGINT and SIGTERM while it runs.
// See:        api/tools/relay/README.md; tests/cluster/regions/relay_test.py
#pragma once

#include "dataplane/base/err.h"

#include <stdbool.h>
#include <stdint.h>

enum { RELAY_WIRES_MAX = 32 };

// Delays are one way, and the same in both directions of a connection.
struct relay_wire {
    uint16_t port;
    uint16_t target_port;
    // The target is a node's port for peers, and from_us applies to the nodes that dial it.
    bool reads_hello;
    uint64_t from_us[RELAY_WIRES_MAX];  // by the wire whose port the dialing node advertises
};

struct relay_config {
    struct relay_wire wires[RELAY_WIRES_MAX];
    uint32_t wire_count;
    uint64_t delay_us;            // of connections to which no from_us applies
    void (*on_ready)(void *ctx);  // called once all ports listen
    void *ctx;
};

// Serves until SIGINT or SIGTERM. UNAVAILABLE names a port that it cannot listen on.
NODISCARD enum status relay_run(const struct relay_config *config, struct err *err);
