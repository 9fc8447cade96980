// SPDX-License-Identifier: Apache-2.0
// Requests of etcd's API, as protobuf and as JSON. The first byte selects the type.
#include "api/etcd/core/etcd.pb-c.h"
#include "api/etcd/etcd_codec.h"
#include "dataplane/base/mem.h"
#include "tests/fuzz/fuzz.h"

// Together they have every kind of field.
static const struct {
    const ProtobufCMessageDescriptor *type;
    const char *seed;
} REQUESTS[] = {
    {&etcdpb__txn_request__descriptor,
     "{\"compare\":[{\"key\":\"YQ==\",\"target\":\"MOD\",\"modRevision\":\"-7\"},{\"value\":\"\"}],"
     "\"success\":[{\"request_put\":{\"key\":\"-_8\",\"lease\":5,\"prev_kv\":true}}],"
     "\"failure\":[{\"request_txn\":{\"success\":[{\"request_range\":{\"sort_order\":2}},"
     "{\"request_delete_range\":{\"key\":\"YWJj\",\"range_end\":null}}]}}]}"},
    {&etcdpb__watch_request__descriptor,
     "{\"create_request\":{\"start_revision\":2.5022176012346e+14,\"filters\":[0,\"NODELETE\"]}}\n"
     "{\"cancel_request\":{\"watch_id\":1}}{\"progress_request\":{}}"},
    {&etcdpb__proclaim_request__descriptor, "{\"leader\":{\"name\":\"YQ\",\"rev\":3},\"x\":[{}]}"},
    {&etcdpb__alarm_request__descriptor, "{\"memberID\":\"18446744073709551615\",\"action\":1}"},
    {&etcdpb__authenticate_request__descriptor, "{\"name\":\"a\\\"\\u00e9\",\"password\":\"[{\"}"},
};
enum { REQUEST_COUNT = sizeof(REQUESTS) / sizeof(REQUESTS[0]) };

static void *allocate(void *ctx, size_t size) {
    uint64_t *budget = ctx;
    ASSERT(size <= *budget);
    *budget -= size;
    return mem_alloc(size + 1);
}

static void release(void *ctx, void *memory) {
    (void)ctx;
    mem_free(memory);
}

// Unpacks within the memory that the check has promised. Returns false if the message is malformed.
static bool unpack(const ProtobufCMessageDescriptor *type, struct slice bytes) {
    uint64_t budget = 0;
    const char *fault = etcd_decode_check(type, bytes, &budget);
    if (fault != NULL) {
        return !slice_equal(slice_from_string(fault), SLICE_LITERAL(ETCD_MALFORMED));
    }
    ProtobufCAllocator allocator = {allocate, release, &budget};
    ProtobufCMessage *message = protobuf_c_message_unpack(type, &allocator, bytes.size, bytes.data);
    if (message == NULL) { return false; }
    ASSERT(protobuf_c_message_check(message));
    protobuf_c_message_free_unpacked(message, &allocator);
    return true;
}

static void run_protobuf(struct slice in) {
    if (in.size == 0) { return; }
    (void)unpack(REQUESTS[in.data[0] % REQUEST_COUNT].type, slice_make(in.data + 1, in.size - 1));
}

static void run_json(struct slice in) {
    if (in.size == 0) { return; }
    const ProtobufCMessageDescriptor *type = REQUESTS[in.data[0] % REQUEST_COUNT].type;
    struct buf requests;
    struct err err;
    buf_init(&requests, in.data[0] < 128 ? ETCD_MESSAGE_SIZE_MAX : in.data[0] - 127U);
    if (json_decode_requests(type, slice_make(in.data + 1, in.size - 1),
                             type == &etcdpb__watch_request__descriptor, &requests,
                             &err) == STATUS_OK) {
        struct proto_reader reader;
        proto_reader_init(&reader, buf_slice(&requests));
        for (struct proto_field field; proto_next(&reader, &field);) {
            ASSERT(unpack(type, field.bytes));
        }
        ASSERT(reader.status == STATUS_OK);
    }
    buf_deinit(&requests);
}

static void add_seed(const struct fuzz_seeds *seeds, size_t index, struct slice request) {
    struct buf input;
    buf_init(&input, ETCD_MESSAGE_SIZE_MAX);
    ASSERT(buf_append(&input, slice_make(&(uint8_t){(uint8_t)index}, 1)) == STATUS_OK);
    ASSERT(buf_append(&input, request) == STATUS_OK);
    fuzz_seed_buf(seeds, &input);
    buf_deinit(&input);
}

static void seed_json(const struct fuzz_seeds *seeds) {
    for (size_t i = 0; i < REQUEST_COUNT; i++) {
        add_seed(seeds, i, slice_from_string(REQUESTS[i].seed));
    }
}

static void seed_protobuf(const struct fuzz_seeds *seeds) {
    for (size_t i = 0; i < REQUEST_COUNT; i++) {
        struct buf requests;
        struct proto_fields fields;
        struct err err;
        buf_init(&requests, ETCD_MESSAGE_SIZE_MAX);
        ASSERT(json_decode_requests(REQUESTS[i].type, slice_from_string(REQUESTS[i].seed), false,
                                    &requests, &err) == STATUS_OK);
        ASSERT(proto_fields_of(buf_slice(&requests), &fields));
        add_seed(seeds, i, fields.bytes[1]);
        buf_deinit(&requests);
    }
}

const struct fuzz_target fuzz_etcd_targets[] = {
    {"etcd_protobuf", run_protobuf, seed_protobuf, false},
    {"etcd_json", run_json, seed_json, false},
    {NULL, NULL, NULL, false},
};
