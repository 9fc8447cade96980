// SPDX-License-Identifier: Apache-2.0
// admin.c - the way of a call: decode on a poller, run on the loop, reply
// from there.

#include "api/admin/admin.h"

#include "api/access/access.h"
#include "api/admin/admin_internal.h"
#include "api/admin/admin_unchanged.h"
#include "api/rpc/admission.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"
#include "txn/gateway/gateway_rate.h"

#include <string.h>

enum { ADMIN_RETRY_MS = 50, ADMIN_ANSWER_PART = 10 };
#define ADMIN_CATALOG_NS UINT64_C(10000000000)
#define ADMIN_READ_NS    UINT64_C(10000000000)
#define ADMIN_WAIT_NS    UINT64_C(5000000000)

#define ADMIN_ROW(path, name, needs) {path, admin__##name, needs},
#define ADMIN_ROW_OF(...)            ADMIN_IF_SERVED(ADMIN_ROW, __VA_ARGS__)
static const struct admin_method ADMIN_HANDLERS[] = {PROTO_METHODS(ADMIN_ROW_OF)};
enum { ADMIN_METHOD_COUNT = sizeof(ADMIN_HANDLERS) / sizeof(ADMIN_HANDLERS[0]) };

// What rpc hands back with a call: the service and the method.
struct admin_binding {
    struct admin *admin;
    const struct admin_method *method;
    const struct proto_method *traits;
};

struct admin_owner {
    struct admin admin;
    struct admin_binding bindings[ADMIN_METHOD_COUNT];
};

// A change has no ID, and even UNAVAILABLE may follow one that was applied.
void admin__fail_with(struct admin_call *call, struct rpc_error error) {
    const enum proto_action usual = proto_action_of(error.status, false, false);
    if ((usual == PROTO_ACTION_NEXT_NODE || usual == PROTO_ACTION_RESOLVE) &&
        !proto_method_may_resend(call->traits, call->request)) {
        error.action = PROTO_ACTION_GIVE_UP;
    }
    admin__log_failure(call, error.status);
    rpc_fail(call->call, &error);
}

void admin__fail(struct admin_call *call, enum status st, const char *field, const char *message) {
    struct rpc_error error = {.status = st, .field = field, .message = slice_from_string(message)};
    if (st == STATUS_OVERLOADED) { error.retry_after_ms = ADMIN_RETRY_MS; }
    admin__fail_with(call, error);
}

bool admin__failed(struct admin_call *call, enum status st, const struct err *err) {
    if (st != STATUS_OK) { admin__fail(call, st, NULL, err->message); }
    return st != STATUS_OK;
}

void admin__not_found(struct admin_call *call, const char *field, const char *what,
                      const char *name) {
    struct err err = {0};
    const enum status st =
        node_core_not_found(admin__core(call), what, slice_from_string(name), &err);
    admin__fail(call, st, st == STATUS_NOT_FOUND ? field : NULL, err.message);
}

bool admin__refuse_stale(struct admin_call *call) {
    if (node_core_is_fresh(admin__core(call))) { return false; }
    admin__fail(call, STATUS_UNAVAILABLE, NULL, "this node's catalog may be out of date");
    return true;
}

void admin__reply(struct admin_call *call, const ProtobufCMessage *response) {
    admin__log_action(call, response);
    size_t size = protobuf_c_message_get_packed_size(response);
    if (!access_is_change(call->call) && rpc_refuse_reply(call->call, size)) { return; }
    uint8_t *bytes = mem_alloc(size + 1);
    size_t packed = protobuf_c_message_pack(response, bytes);
    ASSERT(packed == size);
    rpc_reply(call->call, slice_make(bytes, size));
    mem_free(bytes);
}

void admin__propose(struct admin_call *call,
                    void (*done)(struct router_call *, const struct router_result *)) {
    uint64_t deadline = rpc_call_deadline_ns(call->call);
    uint64_t latest = loop_monotonic_ns() + ADMIN_CATALOG_NS;
    call->router = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&call->payload),
                                        .deadline_ns = deadline < latest ? deadline : latest,
                                        .done = done, .is_once_only = true};
    router_start(node_core_router(admin__core(call)), &call->router);
}

void admin__propose_with(struct admin_call *call, struct router_call *router, uint64_t deadline_ns,
                         void (*done)(struct router_call *, const struct router_result *)) {
    *router = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&call->payload),
                                   .deadline_ns = deadline_ns, .done = done};
    router_start(node_core_router(admin__core(call)), router);
}

bool admin__take_version(struct admin_call *call, const struct router_result *result,
                         const char *fallback, struct err *err) {
    struct catalog_result decoded = {0};
    if (catalog_result_decode(result->payload, &decoded) != STATUS_OK) {
        decoded.detail = result->detail;
    }
    if (result->status == STATUS_OK) {
        call->version = decoded.id;
        return true;
    }
    const struct slice why = decoded.detail.size > 0 ? decoded.detail : slice_from_string(fallback);
    (void)err_set(err, result->status, "%.*s", (int)why.size, (const char *)why.data);
    return false;
}

uint64_t admin__deadline_ns(const struct admin_call *call) {
    // A part is kept for the answer: what is waited for may last longer than the client does.
    const uint64_t now = loop_monotonic_ns();
    const uint64_t given = rpc_call_deadline_ns(call->call);
    const uint64_t deadline = given > now ? given - (given - now) / ADMIN_ANSWER_PART : now;
    const uint64_t latest = now + ADMIN_READ_NS;
    return deadline < latest ? deadline : latest;
}

void admin__read(struct admin_call *call, enum command_kind kind, struct slice key,
                 void (*done)(struct router_call *, const struct router_result *)) {
    call->router = (struct router_call){
        .kind = kind,
        .key = key,
        .payload = buf_slice(&call->payload),
        .deadline_ns = admin__deadline_ns(call),
        .privileged = rpc_call_is_privileged(call->call),
        .done = done,
    };
    struct gateway *gateway = node_core_gateway(admin__core(call));
    if (gateway_rate_takes(gateway, &call->router, GATEWAY_RATE_NEW)) { return; }
    gateway_start(gateway, &call->router);
}

struct admin_call *admin__told(struct router_call *router, const struct router_result *result) {
    struct admin_call *call =
        (struct admin_call *)(void *)((char *)router - offsetof(struct admin_call, router));
    if (result->status == STATUS_OK) { return call; }
    admin__fail_with(call, (struct rpc_error){.status = result->status,
                                              .retry_after_ms = result->retry_after_ms,
                                              .message = result->detail});
    return NULL;
}

static void on_next_turn(struct loop_task *task) {
    struct admin_call *call = (struct admin_call *)task;
    call->finish(call);
}

void admin__go_on(struct admin_call *call, void (*next)(struct admin_call *call)) {
    call->finish = next;
    call->task.run = on_next_turn;
    if (loop_post(node_loop(call->admin->node), &call->task) != STATUS_OK) {
        admin__fail(call, STATUS_OVERLOADED, NULL, "the node's request queue is full");
    }
}

void admin__wait(struct admin_call *call, bool (*is_ready)(struct admin_call *call),
                 void (*finish)(struct admin_call *call)) {
    call->is_ready = is_ready;
    call->finish = finish;
    call->deadline_ns = loop_monotonic_ns() + ADMIN_WAIT_NS;
    call->next = call->admin->waiting;
    call->admin->waiting = call;
}

void admin__wait_before(struct admin_call *call, bool (*is_ready)(struct admin_call *call),
                        void (*work)(struct admin_call *call)) {
    if (is_ready(call)) {
        work(call);
        return;
    }
    const uint64_t half_ns = loop_monotonic_ns() / 2 + rpc_call_deadline_ns(call->call) / 2;
    admin__wait(call, is_ready, work);
    if (half_ns < call->deadline_ns) { call->deadline_ns = half_ns; }
}

void admin_turn(struct admin *self) {
    struct admin_call **link = &self->waiting;
    while (*link != NULL) {
        struct admin_call *call = *link;
        if (!call->is_ready(call) && loop_monotonic_ns() < call->deadline_ns) {
            link = &call->next;
            continue;
        }
        *link = call->next;
        call->finish(call);
    }
}

struct node_core *admin__core(const struct admin_call *call) {
    return node_core_get(call->admin->node);
}

static bool is_current(struct admin_call *call) {
    return node_core_is_current(admin__core(call));
}

static bool requires_fresh(const ProtobufCMessage *request) {
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor, "require_fresh");
    protobuf_c_boolean value = false;
    if (field != NULL) { memcpy(&value, (const char *)request + field->offset, sizeof(value)); }
    return value;
}

// An old catalog is better than no answer, but the empty one of a new store denies everything.
static void run_method(struct admin_call *call) {
    if (call->method->needs == ADMIN_NEEDS_CATALOG &&
        node_corruption_is_present(admin__core(call)) &&
        !node_core_was_confirmed(admin__core(call)) &&
        catalog_keyspace_count(node_core_catalog(admin__core(call))) == 0) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL,
                    "this node has not received the catalog yet: try another node");
        return;
    }
    if (access_is_revoked(call->call)) {  // while the call waited for the catalog
        admin__fail(call, STATUS_UNAUTHENTICATED, NULL, ACCESS_REVOKED_TEXT);
        return;
    }
    if (requires_fresh(call->request) && admin__refuse_stale(call)) { return; }
    if (!admin__answer_without_role(call)) { call->method->run(call); }
}

static void on_loop(struct loop_task *task) {
    struct admin_call *call =
        (struct admin_call *)(void *)((char *)task - offsetof(struct admin_call, task));
    if (admin__core(call) == NULL && call->method->needs != ADMIN_NEEDS_NOTHING) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, NULL,
                    "this node has not joined a cluster yet: run `lightcone cluster init` once");
        return;
    }
    // A catalogue that may be old would deny what exists. DevBlock reads none, and must be able to
    // heal the partition that keeps it old.
    if (call->method->needs != ADMIN_NEEDS_NOTHING && call->method->run != admin__dev_block &&
        !is_current(call)) {
        admin__wait(call, is_current, run_method);
        return;
    }
    run_method(call);
}

static void on_start(void *ctx, struct rpc_call *rpc, struct slice request) {
    const struct admin_binding *binding = ctx;
    struct admin_call *call = rpc_call_state(rpc);
    call->admin = binding->admin;
    call->method = binding->method;
    call->traits = binding->traits;
    call->call = rpc;
    const ProtobufCMessageDescriptor *type = proto_method_types(call->traits)->input;
    buf_init(&call->payload, 1 << 20);
    buf_init(&call->answer, 4 << 20);
    call->request =
        protobuf_c_message_unpack(type, rpc_call_allocator(rpc), request.size, request.data);
    if (call->request == NULL) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "request",
                    "the request is not a valid protobuf message of the expected type");
        return;
    }
    const char *field = admin__field_with_nul(type, request);
    if (field != NULL) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, field, "must not contain a NUL byte");
        return;
    }
    call->task.run = on_loop;
    enum status st = loop_post(node_loop(call->admin->node), &call->task);
    if (st != STATUS_OK) {
        admin__fail(call, STATUS_OVERLOADED, NULL, "the node's request queue is full");
    }
}

static void on_released(void *ctx, struct rpc_call *rpc) {
    (void)ctx;
    struct admin_call *call = rpc_call_state(rpc);
    buf_deinit(&call->payload);
    buf_deinit(&call->answer);
}

static const struct rpc_handler ADMIN_HANDLER = {.start = on_start, .released = on_released};

struct admin *admin_create(struct node *node, bool dev) {
    struct admin_owner *owner = mem_alloc(sizeof(*owner));
    owner->admin.node = node;
    owner->admin.dev = dev;
    for (size_t i = 0; i < ADMIN_METHOD_COUNT; i++) {
        owner->bindings[i] = (struct admin_binding){&owner->admin, &ADMIN_HANDLERS[i],
                                                    proto_method_find(ADMIN_HANDLERS[i].path)};
    }
    return &owner->admin;
}

void admin_destroy(struct admin *self) {
    ASSERT(self->waiting == NULL);
    mem_free(self);  // the first member of its owner
}

void admin_register(struct admin *self, struct rpc_server *server) {
    struct admin_owner *owner = (struct admin_owner *)self;
    for (size_t i = 0; i < ADMIN_METHOD_COUNT; i++) {
        struct rpc_method method = {
            .path = ADMIN_HANDLERS[i].path,
            .kind = RPC_UNARY,
            .state_size = sizeof(struct admin_call),
            .handler = &ADMIN_HANDLER,
            .ctx = &owner->bindings[i],
        };
        rpc_register(server, &method);
    }
}
