// SPDX-License-Identifier: Apache-2.0
// One channel an address, one completion queue, one thread. Every peer is driven by this, so that
// what the client costs is the same for all.
#include "tests/bench/calls.h"

#include "api/rpc/core_init.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "tests/bench/program.h"

#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/slice.h>

#include <pthread.h>
#include <string.h>

enum { CALLS_STREAM_MAX = 64 << 20, CALLS_BACKOFF_MS = 2, CALLS_RETRY_MS = 30000 };

struct calls_call {
    uint32_t slot;
    uint32_t channel;
    uint32_t method;
    uint64_t throttled_ns;  // since when; 0 = not throttled
    bool streaming;         // more messages may follow
    struct buf messages;
    grpc_slice payload;
    grpc_call *call;
    grpc_byte_buffer *request;
    grpc_byte_buffer *response;
    grpc_metadata_array initial_metadata;
    grpc_metadata_array trailing_metadata;
    grpc_status_code code;
    grpc_slice details;
};

struct calls_channel {
    grpc_channel *channel;
    void *handles[CALLS_METHODS_MAX];
};

struct calls {
    calls_done_fn done;
    void *ctx;
    grpc_completion_queue *cq;
    pthread_t thread;
    struct calls_channel channels[CALLS_CHANNELS_MAX];
    uint32_t channel_count;
    uint32_t method_count;
    uint32_t streams;
    uint32_t slots;
    struct calls_call *calls;
};

static grpc_channel *calls_connect(const char *address) {
    grpc_arg args[] = {
        {.type = GRPC_ARG_STRING,
         .key = (char *)(uintptr_t)GRPC_ARG_PRIMARY_USER_AGENT_STRING,
         .value.string = (char *)(uintptr_t) "bench"},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_RETRIES},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_CHANNELZ},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_CENSUS},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)GRPC_ARG_HTTP2_BDP_PROBE},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)RPC_ARG_DEADLINE_CHECKS},
        {.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_HTTP_PROXY},
        {.type = GRPC_ARG_INTEGER,
         .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION},
        {.type = GRPC_ARG_INTEGER,
         .key = (char *)(uintptr_t)GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION},
    };
    grpc_channel_args channel_args = {sizeof(args) / sizeof(args[0]), args};
    grpc_channel_credentials *credentials = grpc_insecure_credentials_create();
    grpc_channel *channel = grpc_channel_create(address, credentials, &channel_args);
    grpc_channel_credentials_release(credentials);
    return channel;
}

// --- Calls ---

static grpc_op calls_status_op(struct calls_call *call) {
    return (grpc_op){.op = GRPC_OP_RECV_STATUS_ON_CLIENT,
                     .data.recv_status_on_client = {.trailing_metadata = &call->trailing_metadata,
                                                    .status = &call->code,
                                                    .status_details = &call->details}};
}

static void calls_send(struct calls *self, struct calls_call *call) {
    const struct calls_channel *to = &self->channels[call->channel];
    call->streaming = (self->streams >> call->method & 1) != 0;
    call->request = grpc_raw_byte_buffer_create(&call->payload, 1);
    call->call = grpc_channel_create_registered_call(to->channel, NULL, 0, self->cq,
                                                     to->handles[call->method],
                                                     gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
    call->response = NULL;
    grpc_metadata_array_init(&call->initial_metadata);
    grpc_metadata_array_init(&call->trailing_metadata);
    grpc_op ops[6];
    memset(ops, 0, sizeof(ops));
    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    ops[1].op = GRPC_OP_SEND_MESSAGE;
    ops[1].data.send_message.send_message = call->request;
    ops[2].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
    ops[3].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[3].data.recv_initial_metadata.recv_initial_metadata = &call->initial_metadata;
    ops[4].op = GRPC_OP_RECV_MESSAGE;
    ops[4].data.recv_message.recv_message = &call->response;
    ops[5] = calls_status_op(call);
    grpc_call_error error =
        grpc_call_start_batch(call->call, ops, call->streaming ? 5 : 6, call, NULL);
    ASSERT(error == GRPC_CALL_OK);
}

void calls_start(struct calls *self, uint32_t slot, uint32_t channel, uint32_t method,
                 struct slice request) {
    ASSERT(method < self->method_count);
    struct calls_call *call = &self->calls[slot];
    call->channel = channel % self->channel_count;
    call->method = method;
    call->throttled_ns = 0;
    call->payload = grpc_slice_from_copied_buffer((const char *)request.data, request.size);
    calls_send(self, call);
}

// Returns whether a message had arrived.
static bool calls_take_message(struct calls_call *call) {
    if (call->response == NULL) { return false; }
    grpc_byte_buffer_reader reader;
    grpc_slice *part = NULL;
    const int readable = grpc_byte_buffer_reader_init(&reader, call->response);
    ASSERT(readable != 0);
    while (grpc_byte_buffer_reader_peek(&reader, &part) != 0) {
        const enum status st = buf_append(
            &call->messages, slice_make(GRPC_SLICE_START_PTR(*part), GRPC_SLICE_LENGTH(*part)));
        ASSERT(st == STATUS_OK);
    }
    grpc_byte_buffer_reader_destroy(&reader);
    grpc_byte_buffer_destroy(call->response);
    call->response = NULL;
    return true;
}

static void calls_continue_stream(struct calls_call *call) {
    call->streaming = calls_take_message(call);
    const grpc_op receive = {.op = GRPC_OP_RECV_MESSAGE,
                             .data.recv_message.recv_message = &call->response};
    const grpc_op op = call->streaming ? receive : calls_status_op(call);
    grpc_call_error error = grpc_call_start_batch(call->call, &op, 1, call, NULL);
    ASSERT(error == GRPC_CALL_OK);
}

static bool calls_should_retry(struct calls_call *call) {
    if (call->code != GRPC_STATUS_RESOURCE_EXHAUSTED) { return false; }
    if (call->throttled_ns == 0) { call->throttled_ns = program_now_ns(); }
    return program_now_ns() - call->throttled_ns < CALLS_RETRY_MS * UINT64_C(1000000);
}

// The call's own memory is free before done runs: done may start the next one in its place.
static void calls_end(struct calls *self, struct calls_call *call) {
    const bool answered = calls_take_message(call) || call->messages.size > 0;
    const int code =
        !answered && call->code == GRPC_STATUS_OK ? GRPC_STATUS_INTERNAL : (int)call->code;
    grpc_slice details = call->details;
    grpc_byte_buffer_destroy(call->request);
    grpc_metadata_array_destroy(&call->initial_metadata);
    grpc_metadata_array_destroy(&call->trailing_metadata);
    grpc_call_unref(call->call);
    if (calls_should_retry(call)) {
        program_sleep_ms(CALLS_BACKOFF_MS);
        calls_send(self, call);
    } else {
        grpc_slice_unref(call->payload);
        self->done(self->ctx, call->slot, code, buf_slice(&call->messages),
                   slice_make(GRPC_SLICE_START_PTR(details), GRPC_SLICE_LENGTH(details)));
    }
    buf_reset(&call->messages);
    grpc_slice_unref(details);
}

static void *calls_poll(void *arg) {
    struct calls *self = arg;
    for (;;) {
        grpc_event event =
            grpc_completion_queue_next(self->cq, gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL);
        if (event.type == GRPC_QUEUE_SHUTDOWN) { return NULL; }
        struct calls_call *call = event.tag;
        if (call->streaming) {
            calls_continue_stream(call);
        } else {
            calls_end(self, call);
        }
    }
}

// --- Life ---

struct calls *calls_open(const struct calls_config *config) {
    ASSERT(config->address_count > 0 && config->address_count <= CALLS_CHANNELS_MAX);
    ASSERT(config->method_count <= CALLS_METHODS_MAX);
    rpc_core_init();
    grpc_init();
    struct calls *self = mem_alloc(sizeof(*self));
    self->done = config->done;
    self->ctx = config->ctx;
    self->cq = grpc_completion_queue_create_for_next(NULL);
    self->channel_count = config->address_count;
    self->method_count = config->method_count;
    self->streams = config->streams;
    self->slots = config->slots;
    for (uint32_t i = 0; i < config->address_count; i++) {
        struct calls_channel *channel = &self->channels[i];
        channel->channel = calls_connect(config->addresses[i]);
        for (uint32_t m = 0; m < config->method_count; m++) {
            channel->handles[m] =
                grpc_channel_register_call(channel->channel, config->methods[m], NULL, NULL);
        }
    }
    self->calls = mem_alloc_array(config->slots, sizeof(self->calls[0]));
    for (uint32_t i = 0; i < config->slots; i++) {
        self->calls[i].slot = i;
        buf_init(&self->calls[i].messages, CALLS_STREAM_MAX);
    }
    if (pthread_create(&self->thread, NULL, calls_poll, self) == 0) { return self; }
    return NULL;
}

void calls_close(struct calls *self) {
    grpc_completion_queue_shutdown(self->cq);
    (void)pthread_join(self->thread, NULL);
    for (uint32_t i = 0; i < self->channel_count; i++) {
        grpc_channel_destroy(self->channels[i].channel);
    }
    grpc_completion_queue_destroy(self->cq);
    for (uint32_t i = 0; i < self->slots; i++) {
        buf_deinit(&self->calls[i].messages);
    }
    mem_free(self->calls);
    mem_free(self);
    grpc_shutdown();
}
