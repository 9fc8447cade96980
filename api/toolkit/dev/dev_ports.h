// SPDX-License-Identifier: Apache-2.0
// dev_ports.h - the ports of a development cluster: which a new node gets, and which are in use.
// Invariants: no two nodes get the same port; a chosen port is never exchanged for another.
// Ownership:  a default port is reserved against other `dev up` runs until the cluster is closed.
// Thread:     one.
// See:        docs/how-to/use-the-cli.md; tests/unit/api/toolkit/dev_cluster_test.c
#pragma once

#include "api/toolkit/dev/dev_cluster.h"

#include <netinet/in.h>

// Each use has a range of DEV_PORTS_APART ports, in this order from the cluster's first port.
enum dev_port_use {
    DEV_PORT_CLIENTS,
    DEV_PORT_PEERS,
    DEV_PORT_HTTP,
    DEV_PORT_RELAY,
    DEV_PORT_ETCD,
    DEV_PORT_ETCD_HTTP
};

enum {
    DEV_PORTS_APART = 100,
    DEV_FIRST_PORT_MIN = 1024,
    DEV_FIRST_PORT_MAX = UINT16_MAX + 1 - DEV_PORT_RELAY * DEV_PORTS_APART - DEV_NODES_MAX,
    DEV_FIRST_PORT_ETCD_MAX = DEV_FIRST_PORT_MAX - 2 * DEV_PORTS_APART,
};

// Gives ports to nodes[place], behind those of the nodes before it. UNAVAILABLE: a chosen port is
// in use, or a range has no free one.
NODISCARD enum status dev_ports_assign(struct dev_cluster *cluster, uint32_t place,
                                       struct err *err);
// UNAVAILABLE names the port and its use when it cannot be listened on. A port of 0 passes.
NODISCARD enum status dev_ports_check(const struct dev_node *node, enum dev_port_use use,
                                      struct err *err);
// Checks the ports on which the node's own process listens.
NODISCARD enum status dev_ports_check_node(const struct dev_node *node, struct err *err);
struct sockaddr_in dev_ports_loopback(uint16_t port);
// Whether the port of 127.0.0.1 takes a connection.
bool dev_ports_accepts(uint16_t port);
