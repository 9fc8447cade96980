// SPDX-License-Identifier: Apache-2.0
// daemon.h - one running lightconed: a node, its gRPC server and the services on it.
// Invariants: services are registered before the server starts; the health of the Data service
//             follows node_health; stop order is server, loop, stores.
// Ownership:  the daemon owns everything it creates; options are borrowed for daemon_start.
// Thread:     start and stop: the owner.
// See:        api/daemon/README.md
#pragma once

#include "api/etcd/etcd_server.h"
#include "api/node/node.h"

struct daemon;
struct node_config;
struct retained_log;

struct daemon_options {
    struct node_options node;
    const char *rpc_listen;     // "host:port"
    const char *rpc_advertise;  // NULL: rpc_listen with the bound port
    const char *http_listen;    // NULL: the default address, if it is free
    const char *audit_file;     // NULL: audit lines go into the log
    const char *sso_file;       // NULL: no single sign-on
    uint64_t commit_size_max;   // 0 = the largest
    uint32_t open_calls_max;    // 0 = the default
    uint32_t poller_count;
    struct etcd_settings etcd;  // borrowed until daemon_stop
    bool dev;
    bool shares_fairly;
    bool allows_vulnerable_grpc;
    struct retained_log *retained_log;  // NULL = none; borrowed until daemon_stop
    const struct node_config *config;   // for Admin.NodeInspect; optional
};

// Everything up and serving, or an error that says why not.
NODISCARD enum status daemon_start(const struct daemon_options *options, struct daemon **out_daemon,
                                   struct err *err);
// Waits until the node stands in the catalogue, so that keyspaces can be placed on it. Any thread.
bool daemon_wait_usable(struct daemon *self, uint32_t timeout_ms);
// Ends calls within a second, stops threads, closes stores.
void daemon_stop(struct daemon *self);
// Returns an address to which the client port is bound.
const char *daemon_rpc_address(const struct daemon *self);
// Connections of clients that were closed at once, for want of file descriptors. Any thread.
uint64_t daemon_connections_refused(const struct daemon *self);
// Any thread: the setting log.slow_ms.
void daemon_set_slow_ms(const struct daemon *self, uint64_t ms);
// Any thread: replaces the configuration that Admin.NodeInspect reports.
void daemon_show_config(const struct daemon *self, const struct node_config *config);
// The owner: see node_encryption_reload.
void daemon_reload_keys(const struct daemon *self, bool is_requested);
// The owner: rereads sso.file and the keys that it names.
void daemon_reload_sso(const struct daemon *self);
// Reports the result of reloading the certificates to the health checks.
void daemon_note_certificates(const struct daemon *self, enum status st);
// Any thread: opens audit.file anew, after it was rotated.
void daemon_reopen_audit(const struct daemon *self);
