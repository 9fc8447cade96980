// SPDX-License-Identifier: Apache-2.0
// setup.h - optional steps in setting up a server.
// See:        api/rpc/README.md; tests/cluster/data/hello_test.py; tests/cluster/node/hooks_test.py
#pragma once

#include "api/rpc/rpc.h"
#include "controlplane/catalog/catalog_epoch_list.h"

// --- A second port, for another API ---
// Invariants: it has its own methods, certificates and gate. It shares the server's pollers and
//             pools, and starts and stops with it.
// Ownership:  the server owns its listeners, and borrows what their configurations point to.
// Thread:     the server's owner, before rpc_start. Hooks run on any thread.

struct rpc_listener_config {
    const char *address;     // NULL = only bridged calls
    struct tls_keeper *tls;  // NULL = plaintext; otherwise the server must have TLS too
    bool uses_common_names;  // as the user of a certificate that has no Lightcone URI
    // For clients that expect streams to last: an old stream ends only if its certificate is no
    // longer valid, and a stalled one ends with UNAVAILABLE.
    bool has_lasting_streams;
    const struct rpc_gate *gate;
    uint32_t message_size_max;
    const char *meter_prefix;  // of method names in metrics and the audit log
    // Translates each error for the API's clients, which get no ErrorDetail.
    void (*translate)(struct rpc_call *call, struct rpc_error *error);
    // Returns the UNIMPLEMENTED message for an unregistered method, or NULL for the default.
    const char *(*explain)(struct slice path);
};

// Binds the address, with the errors of rpc_create.
NODISCARD enum status rpc_listener_create(struct rpc_server *server,
                                          const struct rpc_listener_config *config,
                                          struct rpc_listener **out, struct err *err);
uint16_t rpc_listener_port(const struct rpc_listener *self);

// While a port is marked, its connections cannot take the last quarter of the file descriptors.
// Listeners mark their own.
void rpc_mark_client_port(uint16_t port);
void rpc_unmark_client_port(uint16_t port);
// Counts the failed TLS handshakes of all listeners in this process.
uint64_t rpc_handshakes_failed(void);

// --- Announcing the cluster ID, and rejecting calls meant for another cluster ---
// Invariants: a call with the metadata `lightcone-cluster` reaches neither the gate's `admit` nor a
//             handler, unless it names this server's cluster. Once set, the cluster never changes.
// Ownership:  the ID and the region are copied.

enum { RPC_CLUSTER_ID_SIZE = 16, RPC_REGION_SIZE = 128 };

// Registers Data.Hello. Call it before rpc_start.
void rpc_hello_register(struct rpc_server *server, const char *region);
// One thread at a time. A repeated call must pass the same values.
void rpc_cluster_set(struct rpc_server *server, const uint8_t id[RPC_CLUSTER_ID_SIZE],
                     uint32_t node);
// Sets the epochs that calls are checked against. Until the first call, the node counts as
// behind every client that has an epoch.
void rpc_epochs_set(struct rpc_server *server, const struct catalog_epoch_list *list);
// Any thread. Meanwhile, all listeners refuse calls with UNAVAILABLE, except for health checks and
// what `cluster status`, `cluster upgrade` and `cluster unsafe-recover` need.
void rpc_set_migrating(struct rpc_server *server, bool is_migrating);

// --- Testing whether the loaded gRPC library calls the functions that this package replaces ---
// Invariants: the test opens no network port and no file, and counts in no metric.
// Ownership:  the server is borrowed, for its settings.
// Thread:     once per process, before any server starts.

struct rpc_hooks {
    bool is_tested;  // false if the test call failed, so that nothing is known
    bool uploads;    // uploads.c
    bool accept;     // accept.c
};

struct rpc_hooks rpc_hooks_test(const struct rpc_server *server);

// Any thread: returns whether the loaded gRPC has known holes that need no authentication.
bool rpc_library_is_vulnerable(void);
