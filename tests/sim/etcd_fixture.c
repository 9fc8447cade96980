// SPDX-License-Identifier: Apache-2.0
// Messages are copied through their encoding, as a transport would.
#include "tests/sim/etcd_fixture.h"

#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mark.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

struct etcd *etcds[4];
uint32_t keyspace;
struct etcd_caller request_caller;
uint32_t request_timeout_ms;

static void **kept;
static size_t kept_count;
static size_t kept_capacity;

static void serve(uint32_t node) {
    struct node_core *core = fleet->nodes[node].core;
    etcds[node] = etcd_create(&(struct etcd_config){
        .self = {node},
        .env = &fleet->nodes[node].env,
        .hlc = node_core_hlc(core),
        .timers = node_core_timers(core),
        .gateway = node_core_gateway(core),
        .watches = node_core_watches(core),
        .table = node_core_table(core),
        .apply = node_core_apply(core),
        .map = catalog_shard_map(node_core_catalog(core)),
        .memory_size = 64 << 20,
        .progress_ns = 5000 * MS,
        .txn_ops_max = 128,
    });
    etcd_set_keyspace(etcds[node], keyspace);
}

void stop_node(uint32_t node) {
    etcd_destroy(etcds[node]);
    etcds[node] = NULL;
    fleet_stop(fleet, node);
}

void start_node(uint32_t node) {
    fleet_start(fleet, node);
    serve(node);
}

int etcd_setup(void **state) {
    (void)state;
    mark_reset_all();
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    const struct slice splits[] = {SLICE_LITERAL("h"), SLICE_LITERAL("p")};
    const struct catalog_create_keyspace create = {
        .name = "etcd", .split_count = 2, .splits = splits, .mode = SHARD_RECORD_TAG};
    w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, &create);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 3 * SECOND);
    const struct bytes *start = replica_descriptor(fleet_replica(fleet, 1, LEFT))->start;
    keyspace = shard_keyspace_of(slice_make(start->data, start->size));
    request_caller = (struct etcd_caller){.keyspace = keyspace};
    request_timeout_ms = 10 * SECOND;
    for (uint32_t node = 1; node <= 3; node++) {
        lead(LEFT + node - 1, node);
        serve(node);
    }
    fleet_run(fleet, SECOND);
    return 0;
}

int etcd_teardown(void **state) {
    for (uint32_t node = 1; node <= 3; node++) {
        etcd_destroy(etcds[node]);
    }
    while (kept_count > 0) {
        protobuf_c_message_free_unpacked(kept[--kept_count], NULL);
    }
    return teardown(state);
}

ProtobufCBinaryData binary(const char *text) {
    return etcd_binary(slice_from_string(text));
}

void *keep_message(const ProtobufCMessage *message) {
    uint8_t *bytes = mem_alloc(protobuf_c_message_get_packed_size(message) + 1);
    const size_t size = protobuf_c_message_pack(message, bytes);
    void *copy = protobuf_c_message_unpack(message->descriptor, NULL, size, bytes);
    mem_free(bytes);
    assert_non_null(copy);
    ARRAY_RESERVE(kept, kept_count, kept_capacity, 64);
    kept[kept_count++] = copy;
    return copy;
}

static void on_done(struct etcd_call *call, ProtobufCMessage *response,
                    const struct etcd_error *error) {
    struct request *self = (struct request *)call;
    assert_false(self->has_ended);
    self->has_ended = true;
    if (error == NULL) {
        self->response = keep_message(response);
    } else {
        self->code = error->code;
        (void)snprintf(self->text, sizeof(self->text), "%s", error->text);
    }
}

void request_start(struct request *self, uint32_t node, etcd_method_fn method,
                   const ProtobufCMessage *message) {
    *self = (struct request){.call = {.caller = request_caller,
                                      .request = keep_message(message),
                                      .deadline_ns = fleet->now_ns + request_timeout_ms * MS,
                                      .done = on_done}};
    fleet->nodes[node].touched = true;
    method(etcds[node], &self->call);
}

void *request_wait(struct request *self) {
    while (!self->has_ended) {
        assert_true(fleet->now_ns <= self->call.deadline_ns + FLEET_STEP_MS * MS);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return self->response;
}

void *request_succeeds(uint32_t node, etcd_method_fn method, const ProtobufCMessage *message) {
    struct request request;
    request_start(&request, node, method, message);
    (void)request_wait(&request);
    assert_string_equal(request.text, "");
    return request.response;
}

void request_fails(uint32_t node, etcd_method_fn method, const ProtobufCMessage *message,
                   const struct etcd_error *error) {
    struct request request;
    request_start(&request, node, method, message);
    (void)request_wait(&request);
    assert_string_equal(request.text, error->text);
    assert_int_equal(request.code, error->code);
}

int64_t put(uint32_t node, const char *key, const char *value, int64_t lease) {
    Etcdpb__PutRequest message = ETCDPB__PUT_REQUEST__INIT;
    message.key = binary(key);
    message.value = binary(value);
    message.lease = lease;
    const Etcdpb__PutResponse *response = request_succeeds(node, etcd_kv_put, &message.base);
    return response->header->revision;
}

Etcdpb__KeyValue *get(uint32_t node, const char *key) {
    Etcdpb__RangeRequest message = ETCDPB__RANGE_REQUEST__INIT;
    message.key = binary(key);
    const Etcdpb__RangeResponse *response = request_succeeds(node, etcd_kv_range, &message.base);
    return response->n_kvs > 0 ? response->kvs[0] : NULL;
}
