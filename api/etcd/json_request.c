// SPDX-License-Identifier: Apache-2.0
// Turns an HTTP request into a bridged call. As with etcd, HTTP/1.1 is half duplex: a stream gets
// its requests once the whole body has arrived.
#include "api/etcd/etcd_codec.h"
#include "api/etcd/json_internal.h"
#include "api/rpc/admission.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"

#include <stdlib.h>

enum {
    BODY_SIZE_MAX = 4 << 20,
    // A refused body is still read up to this size, or the client would see a reset instead.
    DISCARDED_SIZE_MAX = 4 * BODY_SIZE_MAX,
};
#define VERIFY_INTERVAL_NS UINT64_C(60000000000)

static void destroy(struct json_exchange *self) {
    buf_deinit(&self->input);
    buf_deinit(&self->output);
    bytes_unref(self->bridge.chain);
    mem_free(self);
}

static void on_released(void *exchange) {
    struct json_server *server = ((struct json_exchange *)exchange)->server;
    destroy(exchange);
    atomic_fetch_sub(&server->call_count, 1);
}

static void drop_input(struct json_exchange *self) {
    buf_deinit(&self->input);
    rpc_pool_resize(self->call, RPC_POOL_UPLOADS, &self->input_charge, 0);
}

static void refuse(struct json_exchange *self, struct rpc_error error) {
    ASSERT(self->is_receiving);
    self->is_receiving = false;
    drop_input(self);
    rpc_fail(self->call, &error);
}

static void refuse_size(struct json_exchange *self) {
    refuse(
        self,
        (struct rpc_error){
            STATUS_RESOURCE_EXHAUSTED,
            .message = SLICE_LITERAL(
                "lightcone: the request is too large (at most 4 MiB as JSON, and 2 MiB decoded)")});
}

// A connection can outlive its certificate or its CA, so the check is repeated.
static bool verify_client(struct json_exchange *self) {
    struct json_connection *connection = self->connection;
    const struct json_server_config *config = &self->server->config;
    if (config->tls == NULL) { return true; }
    const uint64_t set = tls_keeper_number(config->tls);
    const uint64_t now_ns = loop_monotonic_ns();
    if (set == connection->verified_set && now_ns < connection->verified_until_ns) { return true; }
    const char *fault =
        json_tls_identify(config->tls, config->listener, connection->session, &connection->client);
    if (fault != NULL) {
        struct err err;
        (void)err_set(&err, STATUS_UNAUTHENTICATED,
                      "lightcone: the client certificate is invalid: %s", fault);
        json__set_error(self, err.status, slice_from_string(err.message));
        self->closes_connection = true;
        return false;
    }
    connection->verified_set = set;
    connection->verified_until_ns = now_ns + VERIFY_INTERVAL_NS;
    return true;
}

static void open_call(struct json_exchange *self) {
    const char *const metadata[] = {"authorization",
                                    json__header(self, "Authorization"),
                                    ETCD_TOKEN_HEADER,
                                    json__header(self, "Grpc-Metadata-" ETCD_TOKEN_HEADER),
                                    ETCD_LEADER_HEADER,
                                    json__header(self, "Grpc-Metadata-" ETCD_LEADER_HEADER),
                                    NULL};
    self->bridge = self->connection->client;
    if (self->bridge.chain != NULL) { (void)bytes_ref(self->bridge.chain); }
    self->bridge.metadata = metadata;
    self->bridge.changed = json__on_changed;
    self->bridge.released = on_released;
    self->bridge.ctx = self;
    self->call =
        rpc_bridge_open(self->server->config.listener, self->method->rule.path, &self->bridge);
    self->bridge.metadata = NULL;
    self->is_receiving = true;
    atomic_fetch_add(&self->server->call_count, 1);
}

struct json_exchange *json__begin(struct json_connection *connection, const char *verb,
                                  const char *path) {
    struct json_exchange *self = mem_alloc(sizeof(*self));
    ASSERT(connection->exchange == NULL);
    connection->exchange = self;
    self->server = connection->server;
    self->connection = connection;
    buf_init(&self->input, BODY_SIZE_MAX);
    buf_init(&self->output, BYTES_SIZE_MAX);
    proto_writer_init(&self->writer, &self->output);
    if (verify_client(self)) { json__route(self, verb, path); }
    if (self->method != NULL) { open_call(self); }
    return self;
}

bool json__refuses_body(struct json_exchange *self) {
    const uint64_t size = strtoull(json__header(self, MHD_HTTP_HEADER_CONTENT_LENGTH), NULL, 10);
    if (size > BODY_SIZE_MAX && self->is_receiving) { refuse_size(self); }
    return size > DISCARDED_SIZE_MAX;
}

void json__receive(struct json_exchange *self, struct slice piece) {
    if (!self->is_receiving || self->page != JSON_PAGE_API) { return; }
    if (!rpc_pool_try_resize(self->call, RPC_POOL_UPLOADS, &self->input_charge,
                             self->input.size + piece.size)) {
        refuse(self, rpc_pool_error(self->call, RPC_POOL_UPLOADS));
    } else if (buf_append(&self->input, piece) != STATUS_OK) {
        refuse_size(self);
    }
}

// Replaces the body with its requests, or refuses the call.
static bool convert(struct json_exchange *self) {
    struct buf body = self->input;
    struct err err;
    buf_init(&self->input, ETCD_MESSAGE_SIZE_MAX);
    const enum status st =
        json_decode_requests(self->method->request, buf_slice(&body),
                             self->method->kind == ETCD_BIDI_STREAM, &self->input, &err);
    buf_deinit(&body);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        refuse_size(self);
    } else if (st != STATUS_OK) {
        refuse(self, (struct rpc_error){st, .message = slice_from_string(err.message)});
    }
    return st == STATUS_OK;
}

// A keep-alive ends with its body, so it counts as a short call.
static bool may_last(const struct etcd_method *method) {
    return method->kind >= ETCD_WAIT &&
           method->request != &etcdpb__lease_keep_alive_request__descriptor;
}

void json__start(struct json_exchange *self) {
    if (!self->is_receiving || !convert(self)) { return; }
    if (may_last(self->method)) {
        self->holds_stream = fair_pool_take(&self->server->streams, rpc_call_owner(self->call), 1);
        if (!self->holds_stream) {
            refuse(self, rpc_pool_error(self->call, RPC_POOL_STREAMS));
            return;
        }
    }
    self->is_receiving = false;
    self->is_running = true;
    proto_reader_init(&self->requests, buf_slice(&self->input));
    struct proto_field request = {0};
    const bool is_single =
        self->method->kind != ETCD_BIDI_STREAM && proto_next(&self->requests, &request);
    rpc_bridge_start(self->call, request.bytes);
    if (is_single) { drop_input(self); }
}

void json__feed(struct json_exchange *self) {
    struct proto_field request;
    if (!rpc_bridge_wants_message(self->call)) { return; }
    if (self->input.size > 0 && proto_next(&self->requests, &request)) {
        rpc_nested_send(self->call, request.bytes);
    } else {
        drop_input(self);
        rpc_bridge_half_close(self->call);
    }
}

void json__end(struct json_exchange *self) {
    self->connection->exchange = NULL;
    self->connection = NULL;
    if (self->call == NULL) {
        destroy(self);
        return;
    }
    if (self->holds_stream) {
        fair_pool_release(&self->server->streams, rpc_call_owner(self->call), 1);
    }
    if (self->is_receiving) { refuse(self, (struct rpc_error){.status = STATUS_CANCELLED}); }
    rpc_nested_cancel(self->call);
    rpc_call_unref(self->call);
}
