// SPDX-License-Identifier: Apache-2.0
#include "api/rpc/outbound.h"

#include "api/rpc/core_init.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>

// Servers disconnect a client that pings too often.
enum { MESSAGE_SIZE_MAX = 256 << 20, KEEPALIVE_MS = 20000, POLL_MS = 100 };

// Each batch of operations is tagged with its flag, which is set while the batch is pending.
struct rpc_outbound {
    grpc_channel *channel;
    grpc_completion_queue *queue;
    grpc_call *call;
    const ProtobufCMessageDescriptor *type;
    bool is_stream;
    bool sending;
    bool receiving;
    bool running;
    grpc_metadata metadata[RPC_OUTBOUND_HEADERS_MAX];
    size_t metadata_count;
    grpc_byte_buffer *request;
    grpc_byte_buffer *response;
    grpc_metadata_array headers;
    grpc_metadata_array trailers;
    grpc_status_code code;
    grpc_slice details;
};

static grpc_arg number(const char *key, int value) {
    return (grpc_arg){.type = GRPC_ARG_INTEGER, .key = (char *)key, .value.integer = value};
}

static grpc_channel_credentials *credentials_of(const struct rpc_outbound_tls *tls) {
    if (tls == NULL) { return grpc_insecure_credentials_create(); }
    grpc_ssl_pem_key_cert_pair pair = {tls->key, tls->cert};
    return grpc_ssl_credentials_create_ex(tls->ca, tls->cert != NULL ? &pair : NULL, NULL, NULL);
}

struct rpc_outbound *rpc_outbound_create(const char *address, const struct rpc_outbound_tls *tls) {
    grpc_arg args[] = {number(GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, MESSAGE_SIZE_MAX),
                       number(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1),
                       number(GRPC_ARG_ENABLE_HTTP_PROXY, 0),
                       number(GRPC_ARG_ENABLE_RETRIES, 0),
                       number(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1),
                       number(GRPC_ARG_HTTP2_BDP_PROBE, 0),
                       number(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, 4 << 20),
                       number(GRPC_ARG_KEEPALIVE_TIME_MS, KEEPALIVE_MS),
                       number(RPC_ARG_PING_TIMEOUT_MS, KEEPALIVE_MS),  // no probes to allow for
                       number(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0)};
    const grpc_channel_args all = {sizeof(args) / sizeof(args[0]), args};
    rpc_core_init();
    grpc_init();
    grpc_channel_credentials *credentials = credentials_of(tls);
    struct rpc_outbound *self = mem_alloc(sizeof(*self));
    *self = (struct rpc_outbound){.channel = grpc_channel_create(address, credentials, &all),
                                  .queue = grpc_completion_queue_create_for_next(NULL)};
    grpc_channel_credentials_release(credentials);
    return self;
}

static gpr_timespec deadline_in(uint32_t ms) {
    if (ms == 0) { return gpr_inf_future(GPR_CLOCK_MONOTONIC); }
    return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(ms, GPR_TIMESPAN));
}

static void start_batch(struct rpc_outbound *self, const grpc_op *ops, size_t count,
                        bool *pending) {
    *pending = true;
    const grpc_call_error error = grpc_call_start_batch(self->call, ops, count, pending, NULL);
    ASSERT(error == GRPC_CALL_OK);
}

static void await_batch(struct rpc_outbound *self, const bool *pending, uint32_t timeout_ms) {
    while (*pending) {
        const grpc_event event =
            grpc_completion_queue_next(self->queue, deadline_in(timeout_ms), NULL);
        if (event.type != GRPC_OP_COMPLETE) { return; }
        *(bool *)event.tag = false;
    }
}

static void end_call(struct rpc_outbound *self) {
    if (self->call == NULL) { return; }
    if (self->is_stream) { (void)grpc_call_cancel(self->call, NULL); }
    await_batch(self, &self->sending, 0);
    await_batch(self, &self->receiving, 0);
    await_batch(self, &self->running, 0);
    grpc_byte_buffer_destroy(self->request);
    grpc_byte_buffer_destroy(self->response);
    grpc_metadata_array_destroy(&self->headers);
    grpc_metadata_array_destroy(&self->trailers);
    for (size_t i = 0; i < self->metadata_count; i++) {
        grpc_slice_unref(self->metadata[i].value);
    }
    grpc_slice_unref(self->details);
    grpc_call_unref(self->call);
    *self = (struct rpc_outbound){.channel = self->channel, .queue = self->queue};
}

void rpc_outbound_destroy(struct rpc_outbound *self) {
    if (self == NULL) { return; }
    end_call(self);
    grpc_channel_destroy(self->channel);
    grpc_completion_queue_destroy(self->queue);
    mem_free(self);
    grpc_shutdown();
}

void rpc_outbound_start(struct rpc_outbound *self, const struct rpc_outbound_call *call) {
    end_call(self);
    self->type = call->response;
    self->is_stream = call->timeout_ms == 0;
    self->call = grpc_channel_create_call(self->channel, NULL, 0, self->queue,
                                          grpc_slice_from_static_string(call->path), NULL,
                                          deadline_in(call->timeout_ms), NULL);
    grpc_slice packed = grpc_slice_malloc(protobuf_c_message_get_packed_size(call->request));
    (void)protobuf_c_message_pack(call->request, GRPC_SLICE_START_PTR(packed));
    self->request = grpc_raw_byte_buffer_create(&packed, 1);
    grpc_slice_unref(packed);
    for (size_t i = 0; i < RPC_OUTBOUND_HEADERS_MAX; i++) {
        const struct rpc_outbound_header *it = &call->headers[i];
        if (it->value != NULL &&
            grpc_header_nonbin_value_is_legal(grpc_slice_from_static_string(it->value))) {
            self->metadata[self->metadata_count++] =
                (grpc_metadata){.key = grpc_slice_from_static_string(it->name),
                                .value = grpc_slice_from_copied_string(it->value)};
        }
    }
    const grpc_op send[] = {
        {GRPC_OP_SEND_INITIAL_METADATA,
         .data.send_initial_metadata = {.count = self->metadata_count, .metadata = self->metadata}},
        {GRPC_OP_SEND_MESSAGE, .data.send_message = {self->request}},
        {GRPC_OP_RECV_INITIAL_METADATA, .data.recv_initial_metadata = {&self->headers}},
        {.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT}};
    const grpc_op status = {
        GRPC_OP_RECV_STATUS_ON_CLIENT,
        .data.recv_status_on_client = {&self->trailers, &self->code, &self->details, NULL}};
    start_batch(self, send, self->is_stream ? 3 : 4, &self->sending);
    start_batch(self, &status, 1, &self->running);
}

static enum status status_of(grpc_status_code code) {
    switch ((int)code) {
    case GRPC_STATUS_OUT_OF_RANGE:
        return STATUS_SNAPSHOT_TOO_OLD;
    case GRPC_STATUS_INVALID_ARGUMENT:
        return STATUS_INVALID_ARGUMENT;
    case GRPC_STATUS_UNAUTHENTICATED:
        return STATUS_UNAUTHENTICATED;
    case GRPC_STATUS_PERMISSION_DENIED:
        return STATUS_PERMISSION_DENIED;
    case GRPC_STATUS_FAILED_PRECONDITION:
        return STATUS_FAILED_PRECONDITION;
    case GRPC_STATUS_UNIMPLEMENTED:
        return STATUS_NOT_SUPPORTED;
    default:
        return STATUS_UNAVAILABLE;
    }
}

void rpc_outbound_free(void *response) {
    protobuf_c_message_free_unpacked(response, NULL);
}

static void *unpack(const ProtobufCMessageDescriptor *type, grpc_byte_buffer *buffer) {
    grpc_byte_buffer_reader reader;
    if (!grpc_byte_buffer_reader_init(&reader, buffer)) { return NULL; }
    grpc_slice bytes = grpc_byte_buffer_reader_readall(&reader);
    ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, GRPC_SLICE_LENGTH(bytes),
                                                          GRPC_SLICE_START_PTR(bytes));
    grpc_slice_unref(bytes);
    grpc_byte_buffer_reader_destroy(&reader);
    return message;
}

enum status rpc_outbound_receive(struct rpc_outbound *self, void **out, struct err *err) {
    const grpc_op receive = {GRPC_OP_RECV_MESSAGE, .data.recv_message = {&self->response}};
    ASSERT(self->call != NULL);
    *out = NULL;
    if (!self->receiving) { start_batch(self, &receive, 1, &self->receiving); }
    await_batch(self, &self->receiving, self->is_stream ? POLL_MS : 0);
    if (self->receiving) { return STATUS_OK; }
    if (self->response == NULL) {
        await_batch(self, &self->running, 0);
        return err_set(err, status_of(self->code), "%.*s", (int)GRPC_SLICE_LENGTH(self->details),
                       (const char *)GRPC_SLICE_START_PTR(self->details));
    }
    *out = unpack(self->type, self->response);
    grpc_byte_buffer_destroy(self->response);
    self->response = NULL;
    return *out != NULL ? STATUS_OK : err_set(err, STATUS_CORRUPT, "malformed response");
}
