// SPDX-License-Identifier: Apache-2.0
// etcd_server.h - the etcd API of one node: its two ports, and the services behind them.
// Invariants: every node has one, even without ports, because any node may have to expire leases.
// Ownership:  it borrows everything in its configuration until it is destroyed.
// Thread:     the daemon's main thread, except where marked "Loop".
// See:        api/etcd/README.md
#pragma once

#include "dataplane/base/err.h"

#include <stdint.h>

struct etcd_server;

// Also the indexes of catalog_node.services.
enum etcd_port { ETCD_PORT_GRPC, ETCD_PORT_JSON, ETCD_PORT_COUNT };

// The node settings. Zeroed, they open no port.
struct etcd_settings {
    const char *listen[ETCD_PORT_COUNT];     // NULL = closed
    const char *advertise[ETCD_PORT_COUNT];  // NULL = `listen` with the bound port
    const char *keyspace;
    const char *version;
    uint64_t progress_ms;
    uint64_t txn_ops_max;
    struct tls_keeper *tls;  // etcd.tls_dir; NULL = the node's certificates
};

struct etcd_server_config {
    struct etcd_settings settings;
    struct tls_keeper *node_tls;  // NULL = plaintext
    struct node *node;
    struct rpc_server *rpc;
    struct access *access;
};

// Call these in the order of their declarations.
struct etcd_server *etcd_server_create(const struct etcd_server_config *config);
// Before rpc_start and node_start.
NODISCARD enum status etcd_server_listen(struct etcd_server *self, struct err *err);
// Returns the bound port number, or 0.
uint16_t etcd_server_port(const struct etcd_server *self, enum etcd_port port);
// After node_start.
void etcd_server_start(struct etcd_server *self);
// Before rpc_stop: calls that are still running after `drain_ms` will fail with UNAVAILABLE.
void etcd_server_drain(struct etcd_server *self, uint32_t drain_ms);
// Between rpc_stop and node_stop: closes the JSON port.
void etcd_server_stop(struct etcd_server *self);
// After node_stop, before rpc_destroy and node_destroy. NULL is allowed.
void etcd_server_destroy(struct etcd_server *self);

// Loop: once the catalog is current, and after each change of it.
void etcd_server_on_catalog(struct etcd_server *self);
// Loop: at the end of each turn.
void etcd_server_turn(struct etcd_server *self);
