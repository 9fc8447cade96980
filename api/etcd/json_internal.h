// SPDX-License-Identifier: Apache-2.0
// json_internal.h - the JSON port.
// See:        api/etcd/README.md "The JSON port"
#pragma once

#include "api/etcd/etcd_server_internal.h"
#include "api/rpc/nested.h"
#include "api/rpc/rpc.h"
#include "dataplane/tls/tls_keeper.h"

#include <microhttpd.h>

#include <pthread.h>

// --- The HTTP/1.1 port with etcd's JSON API and probes.
// Invariants: each API request runs as a bridged call of the gRPC listener.
// Ownership:  it borrows everything in its configuration.
// Thread:     its owner's. It serves on a thread of its own.
// See:        tests/cluster/etcd/json_test.py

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

// --- The certificates of the JSON port.
// Invariants: a client certificate names a user only if the gRPC port would accept it too.
// Ownership:  credentials are counted, so a reload does not disturb open connections.
// Thread:     the JSON thread.
// See:        tests/cluster/etcd/access_test.py

struct json_credentials;

// Makes a GnuTLS session use the keeper's current set, which *cache holds from then on. Returns a
// reference that must outlive the session's use, or NULL if GnuTLS rejects the set.
struct json_credentials *json_tls_attach(struct tls_keeper *keeper, struct json_credentials **cache,
                                         void *session);
// NULL is allowed.
void json_credentials_unref(struct json_credentials *self);
// After the handshake. Returns NULL and sets the proof, name and chain of `out`, or returns why the
// client's certificate is invalid.
const char *json_tls_identify(struct tls_keeper *keeper, const struct rpc_listener *listener,
                              void *session, struct rpc_bridge *out);

// --- The connections and requests of the JSON port.
// Invariants: a connection has a deadline unless it is waiting for its call.
// Ownership:  an exchange is freed when its call is released, or without one when its request ends.
// Thread:     the JSON thread, except where marked.

enum {
    JSON_FIRST_REQUEST_S = 10,  // for the TLS handshake and the headers
    JSON_TRANSFER_S = 30,       // for a whole request body, and for each piece of a response
    JSON_IDLE_S = 120,          // for the headers of the next request
};

struct json_server {
    struct json_server_config config;
    struct MHD_Daemon *daemon;
    struct json_credentials *credentials;
    struct json_connection *connections;  // least recently active first
    uint32_t connection_count;
    uint32_t connection_count_max;
    struct fair_pool streams;  // so that they leave connections for short calls
    uint32_t spin_count;       // turns that the library has asked for since anything happened
    uint16_t port;
    int epoll_fd;
    int wake_fd;
    pthread_t thread;
    bool is_started;
    bool is_closing;
    // Any thread.
    atomic_bool is_stopping;
    atomic_uint call_count;                 // that have not been released
    _Atomic(struct json_exchange *) ready;  // whose calls have changed; each holds a reference
};

struct json_connection {
    struct json_connection *prev, *next;
    struct json_server *server;
    struct MHD_Connection *handle;
    struct json_exchange *exchange;
    int fd;
    uint64_t deadline_ns;
    bool is_suspended;
    bool is_dropped;
    struct rpc_bridge client;  // only its address and identity
    void *session;             // NULL = plaintext
    struct json_credentials *credentials;
    uint64_t verified_set;
    uint64_t verified_until_ns;
};

enum json_page { JSON_PAGE_API, JSON_PAGE_HEALTH, JSON_PAGE_READY };

// A request and its response.
struct json_exchange {
    struct json_server *server;
    struct json_connection *connection;  // NULL once the request has ended
    enum json_page page;
    const struct etcd_method *method;  // NULL = the response needs no call
    struct rpc_call *call;
    struct rpc_bridge bridge;
    struct json_exchange *next_ready;  // any thread that sets is_ready
    atomic_bool is_ready;
    bool is_receiving;  // the call has neither started nor failed
    bool is_running;    // it has started
    bool holds_stream;
    // The body, and then the requests encoded from it.
    struct buf input;
    struct proto_reader requests;
    uint64_t input_charge;
    // The response, or one message of a stream.
    unsigned status;  // 0 = not known yet
    bool is_plain_text;
    bool is_complete;  // nothing follows `output`
    bool is_chunked;
    bool closes_connection;
    struct buf output;
    struct proto_writer writer;
    size_t sent_size;
    size_t direct_size;  // the start of `output` that bypasses libmicrohttpd
    uint64_t output_charge;
};

// json_server.c
// Gives the client this long for its next step.
void json__allow(struct json_connection *connection, uint32_t seconds);
// Inside a callback of libmicrohttpd, which repeats it after the call or the socket has changed.
void json__suspend(struct json_connection *connection, bool until_writable);
// Any thread: rpc_bridge.changed.
void json__on_changed(void *exchange);

// json_request.c
struct json_exchange *json__begin(struct json_connection *connection, const char *verb,
                                  const char *path);
// Returns whether the request is refused without reading its body.
bool json__refuses_body(struct json_exchange *self);
void json__receive(struct json_exchange *self, struct slice piece);
void json__start(struct json_exchange *self);
// Gives a stream its next request, if it wants one.
void json__feed(struct json_exchange *self);
void json__end(struct json_exchange *self);

// json_routes.c: sets the method, or a complete response.
void json__route(struct json_exchange *self, const char *verb, const char *path);
// Sets the response of /health or /readyz.
void json__set_probe_result(struct json_exchange *self, const struct rpc_error *result);

// json_response.c
void json__set_error(struct json_exchange *self, enum status st, struct slice text);
// Queues the response, or suspends the connection until there is one.
enum MHD_Result json__respond(struct json_exchange *self);

static inline bool json__is_gone(const struct json_connection *connection) {
    return connection->is_dropped || connection->server->is_closing;
}

// Returns "" for a missing header.
static inline const char *json__header(const struct json_exchange *self, const char *name) {
    const char *value =
        MHD_lookup_connection_value(self->connection->handle, MHD_HEADER_KIND, name);
    return value != NULL ? value : "";
}
