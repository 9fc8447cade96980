// SPDX-License-Identifier: Apache-2.0
// These calls are rare and may wait for the disk, so each gets a thread instead of sharing a queue.
#include "api/diagnostics/diagnostics.h"

#include "api/node/config.h"
#include "api/proto/lightcone.pb-c.h"
#include "api/rpc/admission.h"
#include "api/rpc/rpc.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/release.h"

#include <pthread.h>

enum { CALLS_MAX = 8, RETRY_MS = 100, DISK_WAIT_NS = 2000000000, METRICS_SIZE_MAX = 2 << 20 };

struct diagnostics {
    struct diagnostics_options options;
    _Atomic uint32_t node;
    pthread_mutex_t mu;  // guards the fields below
    pthread_cond_t call_ended;
    uint32_t call_count;
    bool has_config;
    struct node_config config;
};

struct call {
    struct diagnostics *owner;
    void (*respond)(struct call *call);
    uint64_t cursor;
};

static void fail(struct rpc_call *rpc, enum status st, const char *message) {
    rpc_fail(rpc, &(struct rpc_error){.status = st,
                                      .message = slice_from_string(message),
                                      .retry_after_ms = st == STATUS_OVERLOADED ? RETRY_MS : 0});
}

static void reply(struct call *call, const ProtobufCMessage *response) {
    const size_t size = protobuf_c_message_get_packed_size(response);
    if (rpc_refuse_reply(rpc_call_of(call), size)) { return; }
    uint8_t *bytes = mem_alloc(size + 1);
    rpc_reply(rpc_call_of(call), slice_make(bytes, protobuf_c_message_pack(response, bytes)));
    mem_free(bytes);
}

static void respond_log(struct call *call) {
    struct log_page page;
    retained_log_read(call->owner->options.log, call->cursor, DISK_WAIT_NS, &page);
    Lightcone__V1__NodeLogResponse response = LIGHTCONE__V1__NODE_LOG_RESPONSE__INIT;
    response.node = call->owner->node;
    response.lines = (ProtobufCBinaryData){page.lines.size, page.lines.data};
    response.next_cursor = page.next_cursor;
    response.skipped = page.skipped;
    response.disk_error = page.disk_error.message;
    reply(call, &response.base);
    buf_deinit(&page.lines);
}

static void add_setting(void *ctx, const char *name, const char *value) {
    Lightcone__V1__NodeInspectResponse *response = ctx;
    Lightcone__V1__NodeSetting *setting = mem_alloc(sizeof(*setting));
    lightcone__v1__node_setting__init(setting);
    setting->name = (char *)name;
    setting->value = mem_strdup(value);
    response->settings[response->n_settings++] = setting;
}

static void respond_inspect(struct call *call) {
    struct diagnostics *self = call->owner;
    Lightcone__V1__NodeSetting *settings[NODE_CONFIG_SETTINGS_MAX];
    Lightcone__V1__NodeInspectResponse response = LIGHTCONE__V1__NODE_INSPECT_RESPONSE__INIT;
    response.node = self->node;
    response.version = (char *)RELEASE_VERSION;
    response.settings = settings;
    (void)pthread_mutex_lock(&self->mu);
    if (self->has_config) { node_config_each_value(&self->config, add_setting, &response); }
    (void)pthread_mutex_unlock(&self->mu);
    struct buf metrics;
    buf_init(&metrics, METRICS_SIZE_MAX);
    if (self->options.write_metrics(self->options.ctx, &metrics) &&
        buf_append(&metrics, slice_make("", 1)) == STATUS_OK) {
        response.metrics = (char *)metrics.data;
        reply(call, &response.base);
    } else {
        fail(rpc_call_of(call), STATUS_RESOURCE_EXHAUSTED, "the metrics exceed 2 MiB");
    }
    buf_deinit(&metrics);
    for (size_t i = 0; i < response.n_settings; i++) {
        mem_free(settings[i]->value);
        mem_free(settings[i]);
    }
}

static void *run(void *state) {
    struct call *call = state;
    struct diagnostics *self = call->owner;
    (void)pthread_setname_np(pthread_self(), "diagnostics");
    call->respond(call);  // releases the call
    (void)pthread_mutex_lock(&self->mu);
    self->call_count--;
    (void)pthread_cond_signal(&self->call_ended);
    (void)pthread_mutex_unlock(&self->mu);
    return NULL;
}

static void spawn(struct rpc_call *rpc, struct call call) {
    struct diagnostics *self = call.owner;
    struct call *state = rpc_call_state(rpc);
    pthread_t thread;
    *state = call;
    (void)pthread_mutex_lock(&self->mu);
    const bool started =
        self->call_count < CALLS_MAX && pthread_create(&thread, NULL, run, state) == 0;
    if (started) {
        self->call_count++;
        (void)pthread_detach(thread);
    }
    (void)pthread_mutex_unlock(&self->mu);
    if (!started) { fail(rpc, STATUS_OVERLOADED, "too many diagnostic calls are in progress"); }
}

// Returns NULL after failing the call.
static const void *decode(struct rpc_call *rpc, const ProtobufCMessageDescriptor *type,
                          struct slice bytes) {
    const ProtobufCMessage *request =
        protobuf_c_message_unpack(type, rpc_call_allocator(rpc), bytes.size, bytes.data);
    if (request != NULL) { return request; }
    const struct slice message =
        SLICE_LITERAL("the request is not a valid protobuf message of the expected type");
    rpc_fail(rpc, &(struct rpc_error){STATUS_INVALID_ARGUMENT, "request", .message = message});
    return NULL;
}

static void on_log(void *ctx, struct rpc_call *rpc, struct slice bytes) {
    struct diagnostics *self = ctx;
    const Lightcone__V1__NodeLogRequest *request =
        decode(rpc, &lightcone__v1__node_log_request__descriptor, bytes);
    if (request == NULL) { return; }
    if (self->options.log == NULL) {
        fail(rpc, STATUS_FAILED_PRECONDITION, "the node retains no log: log.retain_mb is 0");
        return;
    }
    spawn(rpc, (struct call){self, respond_log, request->cursor});
}

static void on_inspect(void *ctx, struct rpc_call *rpc, struct slice bytes) {
    if (decode(rpc, &lightcone__v1__node_inspect_request__descriptor, bytes) == NULL) { return; }
    spawn(rpc, (struct call){.owner = ctx, .respond = respond_inspect});
}

static const struct {
    const char *path;
    struct rpc_handler handler;
} METHODS[] = {
    {"/lightcone.v1.Admin/NodeLog", {.start = on_log}},
    {"/lightcone.v1.Admin/NodeInspect", {.start = on_inspect}},
};

struct diagnostics *diagnostics_create(const struct diagnostics_options *options,
                                       struct rpc_server *server) {
    struct diagnostics *self = mem_alloc(sizeof(*self));
    self->options = *options;
    int error = pthread_mutex_init(&self->mu, NULL);
    error |= pthread_cond_init(&self->call_ended, NULL);
    ASSERT(error == 0);
    if (options->config != NULL) { diagnostics_set_config(self, options->config); }
    for (size_t i = 0; i < sizeof(METHODS) / sizeof(METHODS[0]); i++) {
        rpc_register(server, &(struct rpc_method){.path = METHODS[i].path,
                                                  .kind = RPC_UNARY,
                                                  .state_size = sizeof(struct call),
                                                  .handler = &METHODS[i].handler,
                                                  .ctx = self});
    }
    return self;
}

void diagnostics_destroy(struct diagnostics *self) {
    if (self == NULL) { return; }
    (void)pthread_mutex_lock(&self->mu);
    while (self->call_count > 0) {
        (void)pthread_cond_wait(&self->call_ended, &self->mu);
    }
    (void)pthread_mutex_unlock(&self->mu);
    (void)pthread_cond_destroy(&self->call_ended);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}

void diagnostics_set_node(struct diagnostics *self, uint32_t node) {
    self->node = node;
}

void diagnostics_set_config(struct diagnostics *self, const struct node_config *config) {
    (void)pthread_mutex_lock(&self->mu);
    self->config = *config;
    self->has_config = true;
    (void)pthread_mutex_unlock(&self->mu);
}
